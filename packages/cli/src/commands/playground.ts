import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { messageOf } from '@balsa/util/internal'
import { untilInterrupted } from '../interrupt.js'
import { EXIT, type Io } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { UsageError } from '../text.js'

const HOST = '127.0.0.1'
/** The default port is fixed, so that a shared playground link also works on another machine. */
const DEFAULT_PORT = 7238
const MAX_PORT = 65_535

/** `balsactl playground`: serves or saves playground.html, which the build puts in the same directory as the bundled program. */
export async function playground(flags: CommonFlags & { readonly port?: string; readonly save?: string }, io: Io): Promise<number> {
  const isJson = commonOptions(flags, { ...io, environment: {} }).output === 'json'
  const { port, save: file } = flags
  if (port !== undefined && !(/^\d+$/.test(port) && Number(port) <= MAX_PORT))
    throw new UsageError(`--port must be a number from 0 to ${MAX_PORT}, not ${JSON.stringify(port)}`)
  const page = await readFile(new URL('./playground.html', import.meta.url))
  if (file !== undefined) {
    await writeFile(file, page, { flag: 'wx' }).catch((error: unknown) => {
      throw new UsageError(`--save needs a new file in a writable directory: ${messageOf(error)}`)
    })
    await io.out(`${isJson ? JSON.stringify({ file }) : `Saved the playground as ${file}. Open it in a browser.`}\n`)
    return EXIT.ok
  }
  const server = await serve(page, Number(port ?? DEFAULT_PORT)).catch((error: unknown) => {
    if (port === undefined) return serve(page, 0)
    throw new UsageError(`--port ${port}: ${messageOf(error)}; choose another port`)
  })
  const url = `http://${HOST}:${(server.address() as AddressInfo).port}/`
  const greeting = isJson ? JSON.stringify({ url }) : `Open ${url} in a browser. Ctrl-C stops the server.`
  await untilInterrupted((signal) => Promise.all([once(signal, 'abort'), io.out(`${greeting}\n`)]))
  server.close().closeAllConnections()
  return EXIT.ok
}

async function serve(page: Uint8Array, port: number): Promise<Server> {
  const server = createServer(({ method, url = '' }, response) => {
    if (url.split('?')[0] !== '/') response.writeHead(404).end()
    else if (method !== 'GET' && method !== 'HEAD') response.writeHead(405, { allow: 'GET, HEAD' }).end()
    else response.writeHead(200, { 'content-type': 'text/html; charset=utf-8', 'content-length': page.length }).end(page)
  })
  await once(server.listen(port, HOST), 'listening')
  return server
}
