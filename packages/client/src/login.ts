import type { Credentials } from '@balsa/kv'

/** Name and password of a user. */
export interface Login {
  /** The user's name. */
  readonly user: string
  /** The user's password. */
  readonly password: string
}

/** What proves it to the member at `endpoint`, on the connection that the challenge was made for. */
export type Prove = (endpoint: string, challenge: string) => Credentials | null

/** Who a client is, on each of its connections. The password is checked once, which is slow on purpose; then a token says the same. */
export class LoginMemory {
  readonly #login: Login | Prove | null
  #token = ''
  #refused = false

  constructor(login: Login | Prove | null = null) {
    this.#login = login
  }

  /** Null = it does not say. */
  credentials(endpoint = '', challenge = ''): Credentials | null {
    if (this.#login === null || typeof this.#login === 'function') return this.#login?.(endpoint, challenge) ?? null
    const { user, password } = this.#login
    return { user, password: this.#token === '' ? password : '', token: this.#token }
  }

  learn(token: string): void {
    this.#token = token
    this.#refused = false
  }

  /** The last time it was said, it was not believed: to say it again at once is no use. */
  get refused(): boolean {
    return this.#refused
  }

  refuse(): void {
    this.#refused = true
  }

  /** It is void: it has ended, or there is a new password. A newer one stays. */
  forget(token: string): void {
    if (this.#token === token) this.#token = ''
  }
}
