import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { Family } from './process-family.js'
import { WindowsProcessTree } from './windows-process-tree.js'

/** Each would end this process alone, and the command would go on without the lock. */
const FORWARDED = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2', 'SIGALRM'] as const
/** Keys send them to everybody at the terminal. */
const OF_KEYS: ReadonlySet<NodeJS.Signals> = new Set(['SIGINT', 'SIGQUIT'])
/** How often it looks what a command at a terminal has started; and whether that has ended, when the command has. */
const LOOK_MS = 500
const ENDED_LOOK_MS = 50
/** There the command shares this process's console, and so gets Ctrl-C by itself. */
const IS_WINDOWS = process.platform === 'win32'

export interface GuardedOptions {
  readonly command: readonly string[]
  /** Somebody sits there: the command can ask him, and hears by itself of the keys that interrupt it. */
  readonly atTerminal: boolean
  readonly environment: Readonly<Record<string, string | undefined>>
  /** Ends the command: SIGTERM at once, SIGKILL when it is still there after `killAfterMs`. */
  readonly signal: AbortSignal
  readonly killAfterMs: number
  readonly signals: Signals
  /** Is told why the command could not be started. */
  readonly complain: (text: string) => void
}

/** Listens to the signals that ask this process to end, from the beginning on, so that none falls between two listeners. */
export class Signals {
  /** The first that came. */
  received: NodeJS.Signals | null = null
  #handler: (name: NodeJS.Signals) => void
  readonly #onSignal = (name: NodeJS.Signals): void => {
    this.received ??= name
    this.#handler(name)
  }

  constructor(handler: (name: NodeJS.Signals) => void) {
    this.#handler = handler
    for (const name of FORWARDED) process.on(name, this.#onSignal)
  }

  /** From now on they go there, and so does one that has come already. */
  handle(handler: (name: NodeJS.Signals) => void): void {
    this.#handler = handler
    if (this.received !== null) handler(this.received)
  }

  close(): void {
    for (const name of FORWARDED) process.removeListener(name, this.#onSignal)
  }
}

/** The exit code of what a signal has ended, as shells say it. */
export const exitCodeOfSignal = (name: NodeJS.Signals): number => SIGNAL_BASE + constants.signals[name]

/** As shells say it. */
const NOT_FOUND = 127
const NOT_EXECUTABLE = 126
const SIGNAL_BASE = 128

/** Why a program could not be started, in words and as an exit code. */
export function notStarted(program = '', error: NodeJS.ErrnoException): { readonly text: string; readonly code: number } {
  const isMissing = error.code === 'ENOENT'
  const why = isMissing ? 'no such program' : `cannot be run (${error.code ?? error.message})`
  return { text: `${program}: ${why}`, code: isMissing ? NOT_FOUND : NOT_EXECUTABLE }
}

/**
 * Runs a command with the standard streams of this process until it ends, and answers its exit code: 128 + n when signal n ended it.
 * Signals that this process gets go to the command, and what it makes of them is the outcome; then what it has started is waited for, too.
 * That ends with it when `signal` fires. Without a command: holds until such a signal comes, and answers 0.
 */
export function runGuarded({ command, atTerminal, environment, signal, killAfterMs, signals, complain }: GuardedOptions): Promise<number> {
  const [program, ...args] = command
  return new Promise((resolve) => {
    // Ctrl-Z would stop this process and lose the lock, or stop the command and waste it. The listener must exist before the command does.
    const goOn = (): void => family.send('SIGCONT')
    if (program !== undefined) process.on('SIGTSTP', goOn)
    const options = { stdio: 'inherit', detached: !atTerminal && !IS_WINDOWS, env: { ...environment } } as const
    const child = program === undefined ? null : spawn(program, args, options)
    const family = IS_WINDOWS ? new WindowsProcessTree(child) : new Family(child?.pid, !atTerminal)
    let lookTimer = child !== null && atTerminal ? setInterval(() => family.look(), LOOK_MS) : undefined
    let killTimer: NodeJS.Timeout | null = null
    let hasBegun = false
    const onSignal = (name: NodeJS.Signals): void => {
      if (child === null) end(0)
      else if ((atTerminal || IS_WINDOWS) && hasBegun && OF_KEYS.has(name)) family.look()
      else family.send(name)
    }
    const onAbort = (): void => {
      if (child === null) return end(0)
      family.send('SIGTERM')
      killTimer = setTimeout(() => family.send('SIGKILL'), killAfterMs)
    }
    const end = (code: number): void => {
      process.removeListener('SIGTSTP', goOn)
      if (child !== null && signal.aborted) family.send('SIGKILL')
      if (killTimer !== null) clearTimeout(killTimer)
      clearInterval(lookTimer)
      signal.removeEventListener('abort', onAbort)
      resolve(code)
    }
    signal.addEventListener('abort', onAbort)
    child?.once('error', (error) => {
      const { text, code } = notStarted(program, error)
      complain(text)
      end(code)
    })
    // A script ends by the signal at once, while the program that it runs may still be putting things in order.
    const endWithFamily = (code: number): void => {
      if (signals.received === null || signal.aborted || family.look().length === 0) return end(code)
      clearInterval(lookTimer)
      lookTimer = setTimeout(() => endWithFamily(code), ENDED_LOOK_MS)
    }
    // Behind a signal that has come at the same moment as that of the command.
    child?.once('exit', (code, name) => setImmediate(endWithFamily, code ?? (name === null ? 1 : exitCodeOfSignal(name))))
    signals.handle(onSignal)
    hasBegun = true
    if (signal.aborted) onAbort()
  })
}
