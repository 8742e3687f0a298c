import type { WatchAttempt, WatchHandlers } from '@balsa/kv/internal'
import { deliveredBytes, refusalError, type StoreEvent, type WatchRequest } from '@balsa/machine/internal'
import {
  decodeWatchResponse,
  encodeWatchRequest,
  WatchCreateRequest_FilterType,
  type WatchCreateRequestInit,
  type WatchResponse,
  WatchService,
} from '@balsa/proto/etcdserverpb'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { type Event, Event_EventType } from '@balsa/proto/mvccpb'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import type { ChannelCall, GrpcChannel } from '../grpc/grpc-channel.js'
import { recordOf } from './decode.js'
import { errorOfAnswer, errorOfStatus, refusalIn } from './errors.js'
import { retryAfter } from './unary.js'

/** How often a watch sends a progress request to check that its stream is alive. */
const PROGRESS_MS = 10_000
/** The watch id of a response that applies to the whole stream. */
const WHOLE_STREAM = -1n

/** Makes a member that loses its leader end the watch, so that the client resumes it elsewhere. */
const REQUIRE_LEADER = { hasleader: 'true' }
const PROGRESS_REQUEST = encodeWatchRequest({ requestUnion: { case: 'progressRequest', value: {} } })

/**
 * One attempt of a watch. It has its own stream, so a slow consumer can pause that stream alone.
 *
 * Events, the create response and unsolicited progress notifications advance the position. A response to a progress request only shows that
 * the stream is alive, because it can overtake events in etcd before 3.4.25 and 3.5.8.
 */
export class EtcdWatch implements WatchAttempt {
  readonly #channel: GrpcChannel
  readonly #clock: Clock
  readonly #handlers: WatchHandlers
  readonly #sent: ChannelCall
  readonly #startRevision: number
  #timer: Timer | null = null
  #credit: number
  /** All events up to this revision have arrived. */
  #position: number
  /** The last event of a fragment, held back until the next fragment shows whether more events of the same revision follow. */
  #held: StoreEvent | null = null
  #ended = false

  constructor(channel: GrpcChannel, clock: Clock, request: WatchRequest, credit: number, handlers: WatchHandlers) {
    this.#channel = channel
    this.#clock = clock
    this.#handlers = handlers
    this.#credit = credit
    this.#startRevision = request.startRevision
    this.#position = Math.max(0, request.startRevision - 1)
    this.#sent = channel.call(
      WatchService.methods.Watch.path,
      { metadata: REQUIRE_LEADER, isWatch: true },
      {
        onMessage: (message) => this.#received(message),
        onEnd: (status) => {
          const ended = { code: GrpcCode.UNAVAILABLE, message: 'the server ended the watch', unprocessed: false }
          this.#fail(errorOfStatus(status.code === GrpcCode.OK ? ended : status, this.#sent.endpoint, false))
        },
      },
    )
    this.#sent.call.send(encodeWatchRequest({ requestUnion: { case: 'createRequest', value: createRequest(request) } }), false)
    // Start paused if this attempt resumes a watch whose consumer has not read the earlier events yet.
    if (credit <= 0) this.#sent.call.pause()
    this.#requestProgress()
  }

  credit(bytes: number): void {
    const wasOut = this.#credit <= 0
    this.#credit += bytes
    if (wasOut && this.#credit > 0) this.#sent.call.resume()
  }

  cancel(): void {
    this.#end()
    this.#sent.call.cancel()
  }

  silent(): number {
    return this.#sent.silent() ?? 0
  }

  #requestProgress(): void {
    this.#timer = this.#clock.setTimer(PROGRESS_MS, () => {
      this.#sent.call.send(PROGRESS_REQUEST, false)
      this.#requestProgress()
    })
  }

  #received(message: Uint8Array): void {
    if (this.#ended) return
    let response: WatchResponse
    let events: readonly StoreEvent[]
    try {
      response = decodeWatchResponse(message)
      events = response.events.map(eventOf)
    } catch (error) {
      this.#sent.call.cancel()
      return this.#fail(errorOfAnswer(error, this.#sent.endpoint, false))
    }
    if (response.canceled) {
      this.#sent.call.cancel()
      return this.#fail(whyCanceled(response, this.#sent.endpoint))
    }
    const revision = response.header?.revision ?? 0
    if (response.created) return this.#created(revision)
    if (events.length > 0) return this.#onEvents(events, response.fragment, revision)
    if (response.watchId !== WHOLE_STREAM && this.#held === null) this.#position = Math.max(this.#position, revision)
    this.#deliver(revision, [], false)
  }

  /** Handles the create response. A watch without a start revision begins at `revision`, and reports that so a retry can resume there. */
  #created(revision: number): void {
    this.#channel.succeeded(this.#sent.endpoint)
    if (this.#startRevision !== 0) return
    this.#position = revision
    this.#deliver(revision, [], false)
  }

  #onEvents(received: readonly StoreEvent[], fragment: boolean, revision: number): void {
    const events = this.#held === null ? [...received] : [this.#held, ...received]
    this.#held = fragment ? (events.pop() ?? null) : null
    const last = events.at(-1)
    if (last === undefined) return
    const more = this.#held?.revision === last.revision
    this.#position = Math.max(this.#position, more ? last.revision - 1 : last.revision)
    for (const event of events) this.#credit -= deliveredBytes(event)
    if (this.#credit <= 0) this.#sent.call.pause()
    this.#deliver(revision, events, more)
  }

  #deliver(revision: number, events: readonly StoreEvent[], more: boolean): void {
    this.#handlers.onEvents({ revision: Math.max(revision, this.#position), position: this.#position, more, events })
  }

  #fail(error: BalsaError): void {
    if (this.#ended) return
    this.#end()
    const retryAfterMs = retryAfter(this.#channel, this.#sent.endpoint, error)
    this.#handlers.onError(this.#channel.explain(error), retryAfterMs)
  }

  #end(): void {
    this.#ended = true
    this.#timer?.cancel()
  }
}

function createRequest({ key, rangeEnd, startRevision, previous, noPut, noDelete }: WatchRequest): WatchCreateRequestInit {
  const { NOPUT, NODELETE } = WatchCreateRequest_FilterType
  return {
    key,
    rangeEnd,
    startRevision,
    prevKv: previous,
    progressNotify: true,
    fragment: true,
    filters: [...(noPut ? [NOPUT] : []), ...(noDelete ? [NODELETE] : [])],
  }
}

function eventOf({ type, kv, prevKv }: Event): StoreEvent {
  if (kv === null) throw new BalsaError('MALFORMED', 'an event without a key')
  const isPut = type === Event_EventType.PUT
  return {
    type: isPut ? 'put' : 'delete',
    key: kv.key,
    record: isPut ? recordOf(kv) : null,
    previous: prevKv === null ? null : recordOf(prevKv),
    revision: kv.modRevision,
  }
}

function whyCanceled({ compactRevision, cancelReason }: WatchResponse, endpoint: string): BalsaError {
  if (compactRevision > 0 || cancelReason.includes('has been compacted')) {
    return new BalsaError('COMPACTED', `${endpoint}: the history before revision ${compactRevision} is gone`, {
      hint: 'Read the keys again, then watch from the revision of that read plus one.',
    })
  }
  if (cancelReason === '' || cancelReason.includes('no leader')) return new BalsaError('UNAVAILABLE', `${endpoint} ended the watch`)
  const text = `${endpoint} refused the watch: ${cancelReason}`
  const refusal = refusalIn(cancelReason)
  return refusal === 'PERMISSION_DENIED' || refusal === 'UNAUTHENTICATED' ? refusalError(refusal, text) : new BalsaError('INVALID', text)
}
