// @ts-check
/** Starts processes that lock a data directory, on Linux or on the systems that lock-shim.c imitates. */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { root } from '../../scripts/processes.mjs'

export const skip = process.platform !== 'linux' || spawnSync('cc', ['--version']).status !== 0 ? 'needs Linux and a C compiler' : false

const scratch = mkdtempSync(join(tmpdir(), 'balsa-lock-'))
const shim = join(scratch, 'shim.so')
if (!skip) execFileSync('cc', ['-shared', '-fPIC', '-o', shim, fileURLToPath(new URL('lock-shim.c', import.meta.url))])
after(() => rmSync(scratch, { recursive: true, force: true }))

/** Deletes the lock files, as a start script does that takes them for stale. @param {string} directory */
export function deleteClaims(directory) {
  for (const name of readdirSync(directory)) if (name.startsWith('lock-')) rmSync(join(directory, name))
}

/** @param {import('node:test').TestContext} context @param {string} directory */
export async function untilClaimed({ signal }, directory) {
  while (!readdirSync(directory).some((name) => name.startsWith('lock-'))) await sleep(10, null, { signal })
}

export const newDirectory = () => mkdtempSync(join(scratch, 'd'))

/**
 * @typedef {object} Surroundings
 * @property {string} [imitate] see lock-shim.c
 * @property {boolean} [noShell] as in a distroless image
 * @property {boolean} [container] in its own network and process namespaces
 * @property {string[]} [wrapper] a command that runs the process
 * @property {string} [checkout] the build to run; default: this one
 */

/** @param {string} checkout */
const lockModuleOf = (checkout) => pathToFileURL(join(checkout, 'packages/host/dist/fs/data-directory.js')).href

/** Returns a program that takes the lock, and exits on any input. @param {string} directory @param {Surroundings} surroundings */
const program = (directory, { imitate = '', noShell = false, checkout = root }) => `
  import childProcess from 'node:child_process'
  import { syncBuiltinESMExports } from 'node:module'
  const { spawn } = childProcess
  if (${noShell}) childProcess.spawn = (_, ...rest) => spawn('/missing', ...rest)
  syncBuiltinESMExports()
  const { openDataDirectory } = await import(${JSON.stringify(lockModuleOf(checkout))})
  if (${imitate.includes('darwin')}) Object.defineProperty(process, 'platform', { value: 'darwin' })
  await openDataDirectory(${JSON.stringify(directory)}).then(
    () => console.log('held'),
    (error) => console.log(error.code, error.message, error.hint),
  )
  process.stdin.once('data', () => process.exit())`

/**
 * Starts a process that tries to lock `directory`. `outcome` is `held`, or the error's code, message and hint.
 * @param {import('node:test').TestContext} context @param {string} directory @param {Surroundings} environment
 */
export async function contend(context, directory, environment = {}) {
  const node = [...(environment.wrapper ?? []), process.execPath, '--input-type=module', '-e', program(directory, environment)]
  const [command = '', ...args] = environment.container ? ['unshare', '--net', '--pid', '--mount-proc', '--kill-child', ...node] : node
  const env = { ...process.env, LD_PRELOAD: shim, LOCK_SHIM: environment.imitate ?? '', UV_USE_IO_URING: '0' }
  const child = spawn(command, args, { env, stdio: ['pipe', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  const kill = async () => {
    child.kill('SIGKILL')
    await closed
  }
  context.after(kill)
  const [outcome] = await Promise.race([once(createInterface(child.stdout), 'line'), closed])
  return {
    outcome: String(outcome),
    child,
    kill,
    exit: async () => {
      child.stdin.write('\n')
      await closed
    },
  }
}
