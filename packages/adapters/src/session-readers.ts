/**
 * Tells whether an Express session that the store does not recognize has been read from it. That happens if a wrapper of the store copies
 * or encrypts sessions, or does not forward `createSession`.
 *
 * Ann's upload reads `sessions/ann`, and she logs out in another tab. At its end the upload saves its session, which a wrapper passes on as
 * a copy. The copy looks like a new session, and must not create the key again. A shallow copy is known by its cookie object. Any other is
 * known by the requests that have its id.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Cookie } from 'express-session'
import { findRequests, whenAbandoned } from './held-responses.js'
import { hiddenField } from './hidden-field.js'

export type SessionRequest = IncomingMessage & { readonly sessionID?: string; readonly session?: object | undefined }

interface WithCookie {
  readonly cookie?: unknown
}

interface Read {
  readonly id: string
  /** The request's session just after the read. `session.destroy` takes it from the request before it calls the store. */
  readonly session: object | undefined
  /** The request's session when this process destroyed the id. Any other one has been generated since, as `genid` may repeat an id. */
  readonly destroyed?: object | undefined
}

export const hasSession =
  (id: string) =>
  ({ req }: ServerResponse): boolean =>
    (req as SessionRequest).sessionID === id

export const requestsWith = (id: string): SessionRequest[] => findRequests(hasSession(id))

export class SessionReaders {
  readonly #cookieIds = hiddenField<object, string>()
  readonly #reads = hiddenField<SessionRequest, Read>()
  /** For each id, how many of its readers have lost their client and may still be running. They count until they are garbage. */
  readonly #abandoned = new Map<string, number>()
  readonly #collected = new FinalizationRegistry<string>((id) => this.#countAbandoned(id, -1))
  /** The session that `deliver` is passing on, until it is recorded. */
  #delivered: { readonly id: string; readonly stored: WithCookie } | null = null

  /** Runs the callback of a read. Without a wrapper it calls `claim`, which saves the search for the request. */
  deliver(id: string, stored: WithCookie, callback?: () => void): void {
    this.#delivered = { id, stored }
    try {
      callback?.()
    } finally {
      this.#recordDelivered()
    }
  }

  /** Call it when `request` has got its session. */
  claim(request: SessionRequest): void {
    if (this.#delivered?.id === request.sessionID) this.#recordDelivered(request)
  }

  record(id: string, requests: readonly SessionRequest[]): void {
    for (const request of requests) {
      const isFirst = this.#reads.get(request) === undefined
      this.#reads.set(request, { id, session: request.session })
      if (isFirst) whenAbandoned(request, () => this.#recordAbandoned(request))
    }
  }

  recordDestroyed(id: string): void {
    this.#recordDelivered()
    for (const request of requestsWith(id)) {
      const read = this.#reads.get(request)
      if (read?.id === id) this.#reads.set(request, { ...read, destroyed: read.destroyed ?? request.session ?? read.session })
    }
  }

  /** Whether `session`, which one of `savers` or an abandoned request is saving, has been stored before. */
  hasBeenStored(id: string, session: WithCookie, savers: readonly SessionRequest[]): boolean {
    this.#recordDelivered()
    if (session?.cookie instanceof Cookie && this.#cookieIds.get(session.cookie) === id) return true
    return savers.length === 0 ? this.#abandoned.has(id) : savers.every((request) => this.#hasRead(id, request))
  }

  #hasRead(id: string, request: SessionRequest): boolean {
    const read = this.#reads.get(request)
    return read?.id === id && (read.destroyed === undefined || read.destroyed === request.session)
  }

  #recordDelivered(request?: SessionRequest): void {
    if (this.#delivered === null) return
    const { id, stored } = this.#delivered
    this.#delivered = null
    // `createSession` has replaced the cookie of `stored` with the object that the request's session has. No caller of `get` has that.
    if (stored.cookie instanceof Cookie) this.#cookieIds.set(stored.cookie, id)
    this.record(id, request === undefined ? requestsWith(id) : [request])
  }

  #recordAbandoned(request: SessionRequest): void {
    const read = this.#reads.get(request)
    if (read === undefined) return
    this.#countAbandoned(read.id, 1)
    this.#collected.register(request, read.id)
  }

  #countAbandoned(id: string, change: number): void {
    const count = (this.#abandoned.get(id) ?? 0) + change
    if (count === 0) this.#abandoned.delete(id)
    else this.#abandoned.set(id, count)
  }
}
