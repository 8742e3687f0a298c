import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { ProcessTree } from './process-tree.js'
import { WindowsProcessTree } from './windows-process-tree.js'

/** Signals to forward. By default each would kill only this process, and leave the command running without the lock. */
const FORWARDED = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2', 'SIGALRM'] as const
/** Signals that the keyboard sends to the terminal's whole foreground process group. */
const KEYBOARD_SIGNALS: ReadonlySet<NodeJS.Signals> = new Set(['SIGINT', 'SIGQUIT'])
/** How often to list the command's descendants: while it runs in a terminal (POLL_MS), and after it has exited (EXIT_POLL_MS). */
const POLL_MS = 500
const EXIT_POLL_MS = 50
/** On Windows the command shares this process's console, so it receives Ctrl-C directly. */
const IS_WINDOWS = process.platform === 'win32'

export interface GuardedOptions {
  readonly command: readonly string[]
  /** Whether standard input is a terminal. The command can then prompt the user, and receives keyboard signals directly. */
  readonly atTerminal: boolean
  readonly environment: Readonly<Record<string, string | undefined>>
  /** Aborting it sends SIGTERM to the command, and SIGKILL after `killAfterMs`. */
  readonly signal: AbortSignal
  readonly killAfterMs: number
  readonly signals: Signals
  /** Called with the reason if the command cannot be started. */
  readonly onStartError: (text: string) => void
}

/** Listens for termination signals from the moment it is constructed, so that no signal is lost when the handler is replaced. */
export class Signals {
  /** The first signal received. */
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

  /** Replaces the handler, and calls it at once if a signal has already arrived. */
  handle(handler: (name: NodeJS.Signals) => void): void {
    this.#handler = handler
    if (this.received !== null) handler(this.received)
  }

  close(): void {
    for (const name of FORWARDED) process.removeListener(name, this.#onSignal)
  }
}

/** The shell's exit code for a process that was killed by a signal. */
export const exitCodeOfSignal = (name: NodeJS.Signals): number => SIGNAL_BASE + constants.signals[name]

/** Exit codes that shells use. */
const NOT_FOUND = 127
const NOT_EXECUTABLE = 126
const SIGNAL_BASE = 128

/** The message and exit code for a program that could not be started. */
export function notStarted(program = '', error: NodeJS.ErrnoException): { readonly text: string; readonly code: number } {
  const isMissing = error.code === 'ENOENT'
  const why = isMissing ? 'no such program' : `cannot be run (${error.code ?? error.message})`
  return { text: `${program}: ${why}`, code: isMissing ? NOT_FOUND : NOT_EXECUTABLE }
}

/**
 * Runs a command with this process's standard streams, and resolves with its exit code (128 + n if signal n killed it). Forwards signals to
 * the command, and then also waits for its descendants. Aborting `signal` kills the command and its descendants. If the command is empty,
 * waits for a signal or the abort, and resolves with 0.
 */
export function runGuarded({
  command,
  atTerminal,
  environment,
  signal,
  killAfterMs,
  signals,
  onStartError,
}: GuardedOptions): Promise<number> {
  const [program, ...args] = command
  return new Promise((resolve) => {
    // Undo Ctrl-Z: a suspended balsactl would lose the lock, and a suspended command would keep it unused. Register before spawning.
    const resume = (): void => tree.send('SIGCONT')
    if (program !== undefined) process.on('SIGTSTP', resume)
    const options = { stdio: 'inherit', detached: !atTerminal && !IS_WINDOWS, env: { ...environment } } as const
    const child = program === undefined ? null : spawn(program, args, options)
    const tree = IS_WINDOWS ? new WindowsProcessTree(child) : new ProcessTree(child?.pid, !atTerminal)
    let pollTimer = child !== null && atTerminal ? setInterval(() => tree.poll(), POLL_MS) : undefined
    let killTimer: NodeJS.Timeout | null = null
    let hasBegun = false
    const onSignal = (name: NodeJS.Signals): void => {
      if (child === null) end(0)
      else if ((atTerminal || IS_WINDOWS) && hasBegun && KEYBOARD_SIGNALS.has(name)) tree.poll()
      else tree.send(name)
    }
    const onAbort = (): void => {
      if (child === null) return end(0)
      tree.send('SIGTERM')
      killTimer = setTimeout(() => tree.send('SIGKILL'), killAfterMs)
    }
    const end = (code: number): void => {
      process.removeListener('SIGTSTP', resume)
      if (child !== null && signal.aborted) tree.send('SIGKILL')
      if (killTimer !== null) clearTimeout(killTimer)
      clearInterval(pollTimer)
      signal.removeEventListener('abort', onAbort)
      resolve(code)
    }
    signal.addEventListener('abort', onAbort)
    child?.once('error', (error) => {
      const { text, code } = notStarted(program, error)
      onStartError(text)
      end(code)
    })
    // After a signal, wait for descendants too: a shell script dies at once, while the program that it started may still be cleaning up.
    const endAfterDescendants = (code: number): void => {
      if (signals.received === null || signal.aborted || tree.poll().length === 0) return end(code)
      clearInterval(pollTimer)
      pollTimer = setTimeout(() => endAfterDescendants(code), EXIT_POLL_MS)
    }
    // setImmediate lets a signal that reached both processes at the same time be handled first.
    child?.once('exit', (code, name) => setImmediate(endAfterDescendants, code ?? (name === null ? 1 : exitCodeOfSignal(name))))
    signals.handle(onSignal)
    hasBegun = true
    if (signal.aborted) onAbort()
  })
}
