/** The HTTP client for the member that served the page: its status pages and its JSON gateway. */
import { Refused } from './refusal.js'

/** The member did not respond, so a write may or may not have been applied. */
export class Unreachable extends Error {
  constructor(cause: unknown) {
    const slow = cause instanceof Error && cause.name === 'TimeoutError'
    super(slow ? 'The member did not respond in time.' : 'The member does not respond.', { cause })
    this.name = 'Unreachable'
  }
}

/** The timeout of a gateway call. It is longer than the member's own request timeout. */
const TIMEOUT_MS = 15_000

export class Gateway {
  readonly #base: string
  /** The token is kept only in memory, so it is lost when the page closes. */
  #login: { readonly user: string; readonly token: string } | null = null

  /** `base` is the prefix for all paths. If it is empty, they are relative to the page. */
  constructor(base = '') {
    this.#base = base
  }

  /** Null before the first login. */
  get user(): string | null {
    return this.#login?.user ?? null
  }

  /** Fetches one of the member's pages as text. Rejects with Refused or Unreachable. */
  async page(path: string, timeoutMs: number): Promise<string> {
    const response = await this.#fetch(path, { signal: AbortSignal.timeout(timeoutMs) })
    return response.text().catch(unreachable)
  }

  /** Calls the JSON gateway. The response is not validated against `Answer`. */
  call<Answer>(path: string, message: object): Promise<Answer> {
    return this.#call(path, message, this.#login?.token)
  }

  /** Yields a streaming call's messages until it ends or the signal aborts. */
  async *stream<Answer>(path: string, message: object, signal: AbortSignal): AsyncGenerator<Answer, void, undefined> {
    const { body } = await this.#post(path, message, this.#login?.token, signal)
    if (body === null) return
    for await (const line of linesOf(body)) {
      const { result, error } = JSON.parse(line) as { result?: Answer; error?: { message: string } }
      if (error !== undefined) throw new Refused(0, error.message)
      if (result !== undefined) yield result
    }
  }

  /** A failed login leaves the previous one in effect. */
  async logIn(name: string, password: string): Promise<void> {
    const { token } = await this.#call<{ token?: string }>('v3/auth/authenticate', { name, password }, undefined)
    if (token === undefined) throw new Refused(0, 'Login failed: the response has no token.')
    this.#login = { user: name, token }
  }

  async #call<Answer>(path: string, message: object, token: string | undefined): Promise<Answer> {
    const response = await this.#post(path, message, token, AbortSignal.timeout(TIMEOUT_MS))
    return (await response.json().catch(unreachable)) as Answer
  }

  #post(path: string, message: object, token: string | undefined, signal: AbortSignal): Promise<Response> {
    const headers = { 'Content-Type': 'application/json', ...(token === undefined ? {} : { Authorization: token }) }
    return this.#fetch(path, { method: 'POST', headers, body: JSON.stringify(message), signal })
  }

  async #fetch(path: string, init: RequestInit): Promise<Response> {
    const response = await fetch(this.#base + path, { ...init, redirect: 'error' }).catch(unreachable)
    if (response.ok) return response
    const text = await response.text().catch(unreachable)
    throw new Refused(response.status, reasonIn(text) || `The member responded with HTTP ${response.status}.`)
  }
}

const unreachable = (cause: unknown): never => {
  throw new Unreachable(cause)
}

/** Extracts an error message. The gateway sends JSON, and other pages send plain text. */
function reasonIn(text: string): string {
  try {
    const { message } = JSON.parse(text) as { message?: unknown }
    if (typeof message === 'string') return message
  } catch {
    // The body is plain text.
  }
  return text.trim()
}

async function* linesOf(body: ReadableStream<Uint8Array>): AsyncGenerator<string, void, undefined> {
  const reader = body.getReader()
  const decoder = new TextDecoder()
  let rest = ''
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(unreachable)
      if (done) return
      const lines = (rest + decoder.decode(value, { stream: true })).split('\n')
      rest = lines.pop() ?? ''
      yield* lines.filter((line) => line !== '')
    }
  } finally {
    // Cancel the request if the consumer stops early.
    await reader.cancel().catch(() => undefined)
  }
}
