import { once } from 'node:events'
import { messageOf } from '@balsa/util/internal'
import { ConsoleProxy } from '../console-proxy.js'
import { untilInterrupted } from '../interrupt.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { type CommonFlags, commonOptions, writtenEndpoints } from '../options.js'
import { PeerPorts } from '../peer-ports.js'
import { UsageError } from '../text.js'
import { memberTls } from '../tls.js'

const MAX_PORT = 65_535

/**
 * `balsactl console`: serves the console of a cluster that has only peer ports, or of a data directory. It opens no browser, whose
 * arguments other users could read.
 */
export async function serveConsole(flags: CommonFlags & { readonly port?: string }, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const { port = '0' } = flags
  if (!/^\d+$/.test(port) || Number(port) > MAX_PORT)
    throw new UsageError(`--port must be a number from 0 to ${MAX_PORT}, not ${JSON.stringify(port)}`)
  const connect = memberTls(options)?.connect
  if (connect === undefined) {
    const url = `${options.secure ? 'https' : 'http'}://${options.endpoints[0]}/`
    throw new UsageError(`--endpoints must be peer://host:port or a data directory. A client port serves the console itself: open ${url}`)
  }
  const members = new PeerPorts(
    options.directory === undefined ? options.endpoints : [options.directory.address],
    connect,
    options.timeoutMs,
  )
  const { socket } = await members.dial()
  socket.destroy()
  const proxy = new ConsoleProxy(members, options.directory === undefined ? writtenEndpoints(options) : options.endpoints)
  const url = await proxy.listen(Number(port)).catch((error: unknown) => {
    throw new UsageError(`--port ${port}: ${messageOf(error)}; choose another port`)
  })
  const advice = 'The URL gives all rights to the cluster, so do not share it. Ctrl-C stops the server.'
  const greeting = options.output === 'json' ? JSON.stringify({ url }) : `Open ${url} in a browser.\n${advice}`
  try {
    await untilInterrupted((signal) => Promise.all([once(signal, 'abort'), io.out(`${greeting}\n`)]))
  } finally {
    proxy.close()
    members.close()
  }
  return EXIT.ok
}
