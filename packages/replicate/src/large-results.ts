import type { InstancePorts } from './member-context.js'

/** Result sizes above which a command is reported in the log. A Map or Set has a lower limit, as it is usually returned by accident. */
const LARGE_COLLECTION_BYTES = 16 * 1024
const LARGE_RESULT_BYTES = 1024 * 1024

/** Logs once for each command that it has returned a large result. */
export class LargeResults {
  readonly #logger: Pick<InstancePorts['logger'], 'error'>
  readonly #reported = new Set<string>()

  constructor(logger: Pick<InstancePorts['logger'], 'error'>) {
    this.#logger = logger
  }

  check(command: string, value: unknown, bytes: number): void {
    if (bytes <= LARGE_COLLECTION_BYTES || this.#reported.has(command)) return
    if (bytes <= LARGE_RESULT_BYTES && !(value instanceof Map || value instanceof Set)) return
    this.#reported.add(command)
    const hint = 'An arrow function without braces returns the Map or Set that set() or add() has changed. Use read() for large values.'
    this.#logger.error({ bytes, hint }, `command "${command}" returned a large result, which every member's log has to hold`)
  }
}
