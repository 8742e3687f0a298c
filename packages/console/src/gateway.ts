/** How the page talks to the member that served it: its pages, and the JSON gateway of its client port. */

/** The member has answered, and said no. */
export class Refused extends Error {
  readonly status: number
  /** The cluster wants to know who asks, or somebody else to ask. */
  readonly wantsLogin: boolean
  /** What was asked for has not happened. Otherwise it may have. */
  readonly isCertain: boolean

  constructor(status: number, text: string) {
    // A stream has the status in front of its errors.
    const message = text.replace(/^(?:rpc error: code = \w+ desc = )?(?:etcdserver: )?/, '')
    // So etcd tells those who have not logged in.
    super(message.endsWith('user name is empty') ? 'log in first' : message)
    this.name = 'Refused'
    this.status = status
    // Who sends no name at all is told so with 400, and a watch that is not allowed in its stream, as etcd does. Not every 403 asks who it
    // is: a page under a name that the member does not let in gets one too.
    this.isCertain = status < 500
    this.wantsLogin = status === 401 || /user name is empty|permission denied|invalid auth token/.test(message)
  }
}

/** No answer: whether a write happened is not known. */
export class Unreachable extends Error {
  constructor(cause: unknown) {
    const slow = cause instanceof Error && cause.name === 'TimeoutError'
    super(slow ? 'The member did not respond in time.' : 'The member does not respond.', { cause })
    this.name = 'Unreachable'
  }
}

/** More than a member itself waits for a majority. */
const TIMEOUT_MS = 15_000

export class Gateway {
  readonly #base: string
  /** Never stored anywhere: it is gone with the page. */
  #token: string | null = null

  /** `base`: what paths are relative to; empty = the address of the page. */
  constructor(base = '') {
    this.#base = base
  }

  get isLoggedIn(): boolean {
    return this.#token !== null
  }

  /** The text of one of the member's pages. Rejects with Refused or Unreachable. */
  async page(path: string, timeoutMs: number): Promise<string> {
    const response = await this.#fetch(path, { signal: AbortSignal.timeout(timeoutMs) })
    return response.text().catch(unreachable)
  }

  /** One call of the JSON gateway. The answer has the shape that its caller knows from the interface. */
  async call<Answer>(path: string, message: object): Promise<Answer> {
    const response = await this.#post(path, message, AbortSignal.timeout(TIMEOUT_MS))
    return (await response.json().catch(unreachable)) as Answer
  }

  /** What a stream sends, message by message, until it ends or the signal is aborted. */
  async *stream<Answer>(path: string, message: object, signal: AbortSignal): AsyncGenerator<Answer, void, undefined> {
    const { body } = await this.#post(path, message, signal)
    if (body === null) return
    for await (const line of linesOf(body)) {
      const { result, error } = JSON.parse(line) as { result?: Answer; error?: { message: string } }
      if (error !== undefined) throw new Refused(0, error.message)
      if (result !== undefined) yield result
    }
  }

  async logIn(name: string, password: string): Promise<void> {
    this.#token = null
    const { token } = await this.call<{ token?: string }>('v3/auth/authenticate', { name, password })
    if (token === undefined) throw new Refused(0, 'Login failed: the response has no token.')
    this.#token = token
  }

  logOut(): void {
    this.#token = null
  }

  #post(path: string, message: object, signal: AbortSignal): Promise<Response> {
    const headers = { 'Content-Type': 'application/json', ...(this.#token === null ? {} : { Authorization: this.#token }) }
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

/** The gateway's errors are JSON, those of pages are text. */
function reasonIn(text: string): string {
  try {
    const { message } = JSON.parse(text) as { message?: unknown }
    if (typeof message === 'string') return message
  } catch {
    // It was text.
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
    // Whoever stops listening ends the request with it.
    await reader.cancel().catch(() => undefined)
  }
}
