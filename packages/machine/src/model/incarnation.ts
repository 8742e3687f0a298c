/**
 * One opening of an embedded store, from `openStore` until it is closed or its process ends. Its id is `TOKEN@MEMBER`. A job worker's id
 * ends with it, so that a later opening can remove what a dead process has left, without waiting for a TTL.
 */
import type { Random } from '@balsa/raft'

const TOKEN_LENGTH = 10

export const drawIncarnationToken = (random: Random): string =>
  Array.from({ length: TOKEN_LENGTH }, () => Math.floor(random.next() * 36).toString(36)).join('')

export class Incarnation {
  readonly token: string
  readonly id: string
  readonly #suffix: string
  readonly #isOpen: (token: string) => Promise<boolean>

  /** `isOpen` tests another opening of the same member. Unless the store is shared, the directory's lock rules that out. */
  constructor(token: string, member: string, isOpen: (token: string) => Promise<boolean> = async () => false) {
    this.token = token
    this.#suffix = `@${encodeURIComponent(member)}`
    this.id = token + this.#suffix
    this.#isOpen = isOpen
  }

  /** Whether the opening whose id `name` ends with is known to be over. False for clients and other members, and in doubt. */
  async hasEnded(name: string): Promise<boolean> {
    if (!name.endsWith(this.#suffix) || name.endsWith(this.id)) return false
    return !(await this.#isOpen(name.slice(0, -this.#suffix.length).slice(-TOKEN_LENGTH)).catch(() => true))
  }
}
