import { messageOf } from '@balsa/util/internal'
import { isTransient } from './environment.js'
import type { Listeners } from './options.js'
import type { Job, JobInfo, JobPorts } from './types.js'

/** Calls a worker's listeners, or warns about errors that need attention and have no listener. */
export class Reporter {
  readonly #ports: JobPorts
  readonly #queue: string
  readonly #listeners: Listeners
  /** The listeners' calls that `close` waits for. */
  readonly #pending = new Set<Promise<unknown>>()
  /** Set while a listener runs synchronously. */
  #current: { isClosing: boolean } | null = null
  #lastWarning = ''

  constructor(ports: JobPorts, queue: string, listeners: Listeners) {
    this.#ports = ports
    this.#queue = queue
    this.#listeners = listeners
  }

  storeError(error: unknown): void {
    const { onError } = this.#listeners
    if (onError !== undefined) this.#call('onError', () => onError(error, null))
    else if (!isTransient(error)) this.#warn(messageOf(error))
  }

  /** Reports a failed run. `job` has the state that follows from it, and is absent if the run had already committed. */
  failed(error: unknown, id: string, job?: JobInfo<unknown>): void {
    const { onError, onDead } = this.#listeners
    if (onError !== undefined) this.#call('onError', () => onError(error, id, job))
    else if (job?.state === 'dead' && onDead === undefined)
      this.#warn(`job ${id} has failed for the last time: ${describe(error).split('\n')[0]}`)
  }

  completed(job: Job<unknown>, result: unknown): void {
    const { onComplete } = this.#listeners
    if (onComplete !== undefined) this.#call('onComplete', () => onComplete(job, result))
  }

  died(job: JobInfo<unknown>, error: unknown): void {
    const { onDead } = this.#listeners
    if (onDead !== undefined) this.#call('onDead', () => onDead(job, error))
  }

  get isBusy(): boolean {
    return this.#pending.size > 0
  }

  /** Resolves when the listeners that have been called so far have ended. */
  async idle(): Promise<void> {
    await Promise.all(this.#pending)
  }

  /** If a listener is closing its own worker, `idle` does not wait for it. */
  ignoreCaller(): void {
    if (this.#current !== null) this.#current.isClosing = true
  }

  #call(name: keyof Listeners, listener: () => unknown): void {
    const call = async (): Promise<unknown> => listener()
    const current = (this.#current = { isClosing: false })
    const called: Promise<unknown> = call()
      .catch((thrown: unknown) => this.#warn(`${name} threw: ${describe(thrown)}`))
      .then(() => this.#pending.delete(called))
    this.#current = null
    if (!current.isClosing) this.#pending.add(called)
    this.#ports.trackForTest?.(called)
  }

  #warn(message: string): void {
    if (message !== this.#lastWarning) this.#ports.warn?.(`queue ${this.#queue}: ${message}`)
    this.#lastWarning = message
  }
}

const MAX_ERROR_LENGTH = 2000
const MAX_CAUSE_LENGTH = 500
const MAX_CAUSES = 8

/** Formats any value that a handler threw as text of limited length, with its `code`, `cause` and `errors`. Never throws. */
export function describe(thrown: unknown): string {
  const found = new Set([thrown])
  const parts: string[] = []
  for (const error of found) {
    let codeLine = ''
    try {
      const { stack, message, code, cause, errors } = Object(error) as Partial<AggregateError> & { readonly code?: unknown }
      codeLine = typeof code === 'string' || typeof code === 'number' ? `\n    code: ${String(code).slice(0, 100)}` : ''
      for (const inner of [cause, ...(Array.isArray(errors) ? (errors as unknown[]) : [])])
        if (inner !== undefined && inner !== null && found.size <= MAX_CAUSES) found.add(inner)
      const summary = typeof error === 'object' ? (message ?? JSON.stringify(error)) : messageOf(error)
      const text = typeof stack === 'string' && stack.includes(message ?? '') ? stack : summary
      parts.push(text.slice(0, parts.length === 0 ? MAX_ERROR_LENGTH : MAX_CAUSE_LENGTH) + codeLine)
    } catch {
      parts.push(`an error that cannot be printed${codeLine}`)
    }
  }
  return parts.join('\nCaused by: ')
}
