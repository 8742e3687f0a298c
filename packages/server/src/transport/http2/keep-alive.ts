/** Detects dead clients: pings a silent one, and ends the connection if it stays silent. */
export class KeepAlive {
  readonly #afterMs: number
  readonly #timeoutMs: number
  #heardMs: number
  /** When the unanswered ping was sent, or null. */
  #pingedMs: number | null = null

  /** An `afterMs` of 0 turns pings off. */
  constructor(afterMs: number, timeoutMs: number, nowMs: number) {
    this.#afterMs = afterMs
    this.#timeoutMs = timeoutMs
    this.#heardMs = nowMs
  }

  heard(nowMs: number): void {
    this.#heardMs = nowMs
    this.#pingedMs = null
  }

  check(nowMs: number): 'nothing' | 'ping' | 'end' {
    if (this.#pingedMs !== null) return nowMs - this.#pingedMs >= this.#timeoutMs ? 'end' : 'nothing'
    if (this.#afterMs === 0 || nowMs - this.#heardMs < this.#afterMs) return 'nothing'
    this.#pingedMs = nowMs
    return 'ping'
  }
}
