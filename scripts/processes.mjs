// @ts-check
/** How the scripts start other programs: own process group, a deadline, output kept or shown, nothing left behind. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { stripVTControlCharacters } from 'node:util'
import { manifestOf } from './manifest.ts'

export const root = fileURLToPath(new URL('..', import.meta.url))
const MODULES = join(root, 'node_modules')

/** Windows has no process groups. There, Node.js ends the children that are not detached together with their parent. */
const HAS_GROUPS = process.platform !== 'win32'

/** Some tools take FORCE_COLOR=0 for yes, some colour whenever they find a CI, whatever NO_COLOR says. A captured log stays plain. */
const onTerminal = process.stdout.isTTY === true
const environment = { ...process.env }
delete environment['FORCE_COLOR']
if (onTerminal) environment['FORCE_COLOR'] = '1'
else environment['NO_COLOR'] = '1'

/** Process groups that are still running, so that an interrupted script takes them along. */
const running = new Set()

/** @param {number} group @param {NodeJS.Signals} signal */
export function signalGroup(group, signal) {
  try {
    process.kill(HAS_GROUPS ? -group : group, signal)
  } catch (error) {
    // The group has ended meanwhile, which is what was wanted. macOS reports EPERM for a group of zombies.
    const { code } = /** @type {NodeJS.ErrnoException} */ (error)
    if (code !== 'ESRCH' && (code !== 'EPERM' || process.platform === 'linux')) throw error
  }
}

/** @param {number} code */
const interrupted = (code) => () => {
  for (const group of running) signalGroup(group, 'SIGKILL')
  process.exit(code)
}

const INTERRUPTIONS = /** @type {const} */ ([
  ['SIGINT', interrupted(130)],
  ['SIGTERM', interrupted(143)],
  ['SIGHUP', interrupted(129)],
])

/** Only while something runs: else a script that ends a cluster when it is interrupted would not come to it. @param {number} group */
function begun(group) {
  if (running.size === 0) for (const [signal, end] of INTERRUPTIONS) process.on(signal, end)
  running.add(group)
}

/** @param {number} group */
function ended(group) {
  running.delete(group)
  if (running.size === 0) for (const [signal, end] of INTERRUPTIONS) process.off(signal, end)
}

/**
 * @typedef {object} Finished
 * @property {number} exitCode 0 only when the program ended well; 124 when it reached its deadline, 127 when it could not be started.
 * @property {string} output Standard output and error, in order of arrival; empty when shown directly.
 * @property {number} elapsedMs
 */

/**
 * Runs a program to its end. Children that it leaves in its process group are killed.
 * @param {readonly string[]} command
 * @param {{ show?: boolean, deadlineMs?: number, env?: Record<string, string>,
 *   onStart?: (group: number) => void }} [options]
 * @returns {Promise<Finished>}
 */
export function run(command, options = {}) {
  const { show = false, deadlineMs = 600_000, env = {}, onStart } = options
  const started = performance.now()
  const [program = '', ...rest] =
    command[0]?.startsWith(MODULES) && command[0] !== process.execPath ? [process.execPath, ...command] : command
  const child = spawn(program, rest, {
    cwd: root,
    detached: HAS_GROUPS,
    stdio: ['ignore', show ? 'inherit' : 'pipe', show ? 'inherit' : 'pipe'],
    env: { ...environment, ...env },
  })
  const { pid } = child
  if (pid !== undefined) {
    begun(pid)
    onStart?.(pid)
  }
  /** @type {Buffer[]} */
  const pieces = []
  child.stdout?.on('data', (piece) => pieces.push(piece))
  child.stderr?.on('data', (piece) => pieces.push(piece))

  return new Promise((resolve) => {
    let late = false
    const timer = setTimeout(() => {
      late = true
      if (pid !== undefined) signalGroup(pid, 'SIGKILL')
    }, deadlineMs)
    /** @param {number} exitCode @param {string} note */
    const finish = (exitCode, note) => {
      clearTimeout(timer)
      if (pid !== undefined) ended(pid)
      const text = Buffer.concat(pieces).toString() + note
      resolve({ exitCode, output: onTerminal ? text : stripVTControlCharacters(text), elapsedMs: performance.now() - started })
    }
    child.once('error', (error) => finish(127, `${program}: ${error.message}\n`))
    // 'exit' comes before 'close': a grandchild that holds the pipe open would otherwise keep us waiting for ever.
    child.once('exit', () => {
      if (pid !== undefined && HAS_GROUPS) signalGroup(pid, 'SIGKILL')
    })
    child.once('close', (code, signal) => {
      if (late) finish(124, `\nstopped after ${deadlineMs / 1000} s without an end\n`)
      else finish(code ?? 1, signal === null ? '' : `\nended by ${signal}\n`)
    })
  })
}

/** Before a command begins: ends it when what it needs cannot be built. @param {readonly string[]} command */
export async function build(command) {
  const { exitCode, output } = await run(command)
  if (exitCode === 0) return
  process.stderr.write(output)
  process.exit(exitCode)
}

/**
 * The script of a development dependency's program. `run` starts it through Node.js, because Windows cannot execute node_modules/.bin.
 * @param {string} name
 */
export function tool(name) {
  for (const dependency of Object.keys(manifestOf(root).devDependencies)) {
    const { bin } = manifestOf(join(MODULES, dependency))
    const script = (typeof bin === 'string' ? { [dependency]: bin } : bin)?.[name]
    if (script !== undefined) return join(MODULES, dependency, script)
  }
  throw new Error(`no development dependency has a program named ${name}`)
}

/** @param {number} elapsedMs */
export const seconds = (elapsedMs) => `${(elapsedMs / 1000).toFixed(1)} s`
