import type { Credentials } from '@balsa/machine/internal'

/** Name and password of a user. */
export interface Login {
  /** The user's name. */
  readonly user: string
  /** The user's password. */
  readonly password: string
}

/** The credentials shared by a client's connections. Password checks are slow, so later logins use the token from the first login. */
export class LoginMemory {
  readonly #login: Login | null
  #token = ''
  #refused = false

  constructor(login: Login | null = null) {
    this.#login = login
  }

  /** Returns the token if there is one, otherwise the password. Returns null if the client does not log in. */
  credentials(): Credentials | null {
    if (this.#login === null) return null
    const { user, password } = this.#login
    return { user, password: this.#token === '' ? password : '', token: this.#token }
  }

  learn(token: string): void {
    this.#token = token
    this.#refused = false
  }

  /** Whether the server rejected the last login, so that an immediate retry is pointless. */
  get refused(): boolean {
    return this.#refused
  }

  refuse(): void {
    this.#refused = true
  }

  /** Discards a token that has expired or predates a password change. Keeps a newer token. */
  forget(token: string): void {
    if (this.#token === token) this.#token = ''
  }
}
