/** Valkey servers on loopback, from `valkey-server` on PATH or in VALKEY_BIN. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts, HOST } from '../../tests/support/ports.mjs'

export const VALKEY = process.env['VALKEY_BIN'] ?? 'valkey-server'

/**
 * Waits until a connection's writes are on the disks of the primary and of a replica. A replica that reads a write together with the
 * request to confirm it responds before its fsync, and by itself reports again only once a second. So this asks again every millisecond.
 */
export async function untilDurable(send: (command: [string, ...string[]]) => Promise<number[]>) {
  while ((await send(['WAITAOF', '1', '1', '1'])).includes(0));
}

/** Starts one default server or, if `isDurable`, a primary and its replicas that fsync each write. Does not wait until they listen. */
export async function startValkey(directory: string, isDurable: boolean, replicas = 2) {
  const ports = (await freePorts(isDurable ? 1 + replicas : 1)).map(String)
  const [primary = ''] = ports
  const children = await Promise.all(
    ports.map(async (port) => {
      const flags = ['--bind', HOST, '--port', port, '--dir', await mkdtemp(join(directory, 'valkey-'))]
      if (isDurable) flags.push('--appendonly', 'yes', '--appendfsync', 'always', '--save', '', '--repl-diskless-sync-delay', '0')
      // Valkey notices the timeout of `untilDurable` only at its next event or tick, and by default ticks ten times a second.
      if (port === primary && ports.length > 1) flags.push('--hz', '500')
      if (port !== primary) flags.push('--replicaof', HOST, primary)
      return spawn(VALKEY, flags, { stdio: 'ignore' })
    }),
  )
  const exited = Promise.all(children.map((child) => once(child, 'close')))
  return {
    endpoint: `${HOST}:${primary}`,
    pids: children.map(({ pid = 0 }) => pid),
    close() {
      for (const child of children) child.kill('SIGKILL')
      return exited
    },
  }
}
