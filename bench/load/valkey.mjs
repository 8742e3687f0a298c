// @ts-check
/** Valkey servers on loopback, from `valkey-server` on PATH or in VALKEY_BIN. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts, HOST } from '../../tests/support/ports.mjs'

export const VALKEY = process.env['VALKEY_BIN'] ?? 'valkey-server'

/**
 * Starts one default server or, if `isDurable`, a primary and its replicas that fsync each write. Does not wait until they listen.
 * @param {string} directory @param {boolean} isDurable
 */
export async function startValkey(directory, isDurable, replicas = 2) {
  const ports = (await freePorts(isDurable ? 1 + replicas : 1)).map(String)
  const [primary = ''] = ports
  const children = await Promise.all(
    ports.map(async (port) => {
      const flags = ['--bind', HOST, '--port', port, '--dir', await mkdtemp(join(directory, 'valkey-'))]
      if (isDurable) flags.push('--appendonly', 'yes', '--appendfsync', 'always', '--save', '', '--repl-diskless-sync-delay', '0')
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
