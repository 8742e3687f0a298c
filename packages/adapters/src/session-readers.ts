/**
 * Records which Express requests have got their session from this store. The session object usually shows that, but not if a wrapper of the
 * store copies or encrypts it, or does not forward `createSession`.
 *
 * Ann's upload reads `sessions/ann`, and she logs out in another tab. At its end the upload saves its session, which a wrapper passes on as
 * a copy. The copy looks like a new session, but the upload is recorded as a reader, so the save does not create the key again.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { unfinishedRequests } from './held-responses.js'
import { hiddenField } from './hidden-field.js'

export type SessionRequest = IncomingMessage & { readonly sessionID?: string; readonly session?: object | undefined }

interface Read {
  readonly id: string
  /** The request's session when this process destroyed the id. Any other one has been generated since, as `genid` may repeat an id. */
  readonly destroyed?: object | undefined
}

export const hasSession =
  (id: string) =>
  ({ req }: ServerResponse): boolean =>
    (req as SessionRequest).sessionID === id

export const requestsWith = (id: string): SessionRequest[] => unfinishedRequests(hasSession(id))

export class SessionReaders {
  readonly #reads = hiddenField<SessionRequest, Read>()
  /** The id of the session that `deliver` is passing on, until its reader is recorded. */
  #delivered: string | null = null

  /** Runs the callback of a read that has found `id`. Without a wrapper it calls `claim`, which saves the search for the request. */
  deliver(id: string, callback: () => void): void {
    this.#delivered = id
    try {
      callback()
    } finally {
      this.#recordDelivered()
    }
  }

  claim(request: SessionRequest): void {
    if (this.#delivered === null || this.#delivered !== request.sessionID) return
    this.record(this.#delivered, [request])
    this.#delivered = null
  }

  record(id: string, requests: readonly SessionRequest[] = requestsWith(id)): void {
    for (const request of requests) this.#reads.set(request, { id })
  }

  recordDestroyed(id: string): void {
    this.#recordDelivered()
    for (const request of requestsWith(id)) {
      const read = this.#reads.get(request)
      if (read?.id === id) this.#reads.set(request, { id, destroyed: read.destroyed ?? request.session })
    }
  }

  /** Whether a session that one of `requests` saves has been stored before. */
  haveRead(id: string, requests: readonly SessionRequest[]): boolean {
    this.#recordDelivered()
    return requests.length > 0 && requests.every((request) => this.#hasRead(id, request))
  }

  #hasRead(id: string, request: SessionRequest): boolean {
    const read = this.#reads.get(request)
    return read?.id === id && (read.destroyed === undefined || read.destroyed === request.session)
  }

  #recordDelivered(): void {
    if (this.#delivered !== null) this.record(this.#delivered)
    this.#delivered = null
  }
}
