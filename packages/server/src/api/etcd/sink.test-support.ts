import type { GrpcError } from '../../transport/grpc/status.js'
import { EncodedAnswer, type Sink } from './endpoint.js'

/** A fake client that records every message it is sent. */
export class TestSink<Init> implements Sink<Init> {
  readonly messages: Init[] = []
  /** Simulates a client that does not read. */
  stuck = false
  /** The queue size reported while `stuck` is set. */
  unreadBytes = 1
  cancelled: GrpcError | null = null
  readonly #abort = new AbortController()
  #resume: (() => void)[] = []
  #listeners: ((reason: GrpcError) => void)[] = []
  #changed: (() => void)[] = []
  readonly #headers: Readonly<Record<string, string>>
  certificateName = ''
  readonly address = '127.0.0.1'

  constructor(headers: Readonly<Record<string, string>> = {}) {
    this.#headers = headers
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  get queuedBytes(): number {
    return this.stuck ? this.unreadBytes : 0
  }

  send(message: Init | EncodedAnswer): boolean {
    this.messages.push(message instanceof EncodedAnswer ? (joined(message.messages) as Init) : message)
    for (const changed of this.#changed.splice(0)) changed()
    return !this.stuck
  }

  writable(): Promise<void> {
    return this.stuck ? new Promise((resolve) => void this.#resume.push(resolve)) : Promise.resolve()
  }

  onCancelled(callback: (reason: GrpcError) => void): void {
    this.#listeners.push(callback)
  }

  header(name: string): string | undefined {
    return this.#headers[name]
  }

  read(): void {
    this.stuck = false
    for (const resume of this.#resume.splice(0)) resume()
  }

  cancel(reason: GrpcError): void {
    this.cancelled = reason
    this.#abort.abort(reason)
    for (const listener of this.#listeners.splice(0)) listener(reason)
  }

  /** Resolves when this many messages have arrived. */
  async count(messages: number): Promise<readonly Init[]> {
    while (this.messages.length < messages) await new Promise<void>((resolve) => void this.#changed.push(resolve))
    return this.messages
  }
}

/** Merges partial messages, concatenating their lists. */
function joined(parts: Iterable<object>): object {
  const all: Record<string, unknown> = {}
  for (const part of parts)
    for (const [name, value] of Object.entries(part)) {
      const before = all[name]
      if (Array.isArray(before)) all[name] = [...before, ...value]
      else all[name] ??= value
    }
  return all
}
