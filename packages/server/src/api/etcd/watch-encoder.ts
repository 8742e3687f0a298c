import type { RefusalCode, StoreEvent } from '@balsa/machine/internal'
import { decodeWatchResponse, encodeWatchResponse, type WatchResponse, type WatchResponseInit } from '@balsa/proto/etcdserverpb'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { type EventInit, Event_EventType } from '@balsa/proto/mvccpb'
import type { WatchEnd, WatchOutput } from '@balsa/service/internal'
import { tokenOf } from '../guarded-endpoints.js'
import { EncodedAnswer, type Sink } from './endpoint.js'
import { etcdError, statusOfCode, statusOfError } from './errors.js'
import type { EtcdMember } from './member.js'
import { pairOf } from './range.js'

/** The watch ID for a rejected watch, and for messages about the whole stream. */
const NO_WATCH = -1n

const NAMES_IN_GO: Readonly<Partial<Record<GrpcCode, string>>> = {
  [GrpcCode.INVALID_ARGUMENT]: 'InvalidArgument',
  [GrpcCode.PERMISSION_DENIED]: 'PermissionDenied',
  [GrpcCode.UNAUTHENTICATED]: 'Unauthenticated',
}

export class WatchEncoder implements WatchOutput {
  /** Rejects with GrpcError if the history can no longer be read. Never resolves. */
  readonly failure: Promise<never>
  readonly #member: EtcdMember
  readonly #sink: Sink<WatchResponseInit>
  readonly #failure = Promise.withResolvers<never>()

  constructor(member: EtcdMember, sink: Sink<WatchResponseInit>) {
    this.#member = member
    this.#sink = sink
    this.failure = this.#failure.promise
  }

  get queuedBytes(): number {
    return this.#sink.queuedBytes
  }

  writable(): Promise<void> {
    return this.#sink.writable()
  }

  created(watchId: bigint, revision: number): void {
    this.#sink.send({ header: this.#member.header(revision), watchId, created: true })
  }

  notCreated(cause: Parameters<WatchOutput['notCreated']>[0]): void {
    this.refuse('refusal' in cause ? this.#reasonOf(cause.refusal) : statusOfError(cause.error).message)
  }

  /** Rejects a create request. The stream stays open. */
  refuse(reason: string): void {
    this.#sink.send({ header: this.#member.header(), watchId: NO_WATCH, created: true, canceled: true, cancelReason: reason })
  }

  canceled(watchId: bigint): void {
    this.#sink.send({ header: this.#member.header(), watchId, canceled: true })
  }

  ended(watchId: bigint, end: WatchEnd): boolean {
    const cause = end.type === 'refused' ? { cancelReason: this.#reasonOf(end.code) } : { compactRevision: end.compactedRevision }
    return this.#sink.send({ header: this.#member.header(0), watchId, canceled: true, ...cause })
  }

  events(watchId: bigint, revision: number, events: readonly StoreEvent[], fragment: boolean): boolean {
    return this.#sink.send({ header: this.#member.header(revision), watchId, events: events.map(eventOf), fragment })
  }

  beginEvents(): ReturnType<WatchOutput['beginEvents']> {
    const parts: Uint8Array[] = []
    return {
      add: (events) => void parts.push(encodeWatchResponse({ events: events.map(eventOf) })),
      send: (watchId, revision) => {
        parts.unshift(encodeWatchResponse({ header: this.#member.header(revision), watchId }))
        return this.#sink.send(new EncodedAnswer(parts, decoded(parts)))
      },
    }
  }

  progress(id: bigint | null, revision: number): void {
    this.#sink.send({ header: this.#member.header(revision), watchId: id ?? NO_WATCH })
  }

  failed(error: unknown): void {
    // If the client is gone, the loop that reads its requests ends the call.
    if (this.#sink.cancelled === null) this.#failure.reject(statusOfError(error))
  }

  /**
   * Formats a refusal as Go formats a gRPC error, because etcd's clients match this text to decide to log in again. A client without
   * credentials gets "user name is empty" instead, or it would retry forever.
   */
  #reasonOf(refusal: RefusalCode): string {
    const isNameless = refusal === 'UNAUTHENTICATED' && this.#member.principal === null && tokenOf(this.#sink) === ''
    const { code, message } = isNameless ? etcdError('emptyUser') : statusOfCode(refusal, refusal)
    return `rpc error: code = ${NAMES_IN_GO[code] ?? 'Unknown'} desc = ${message}`
  }
}

function* decoded(parts: readonly Uint8Array[]): Generator<WatchResponse, void, void> {
  for (const part of parts) yield decodeWatchResponse(part)
}

/** A delete event carries only the key and the deletion's revision. */
function eventOf({ type, key, record, previous, revision }: StoreEvent): EventInit {
  const kv = record === null ? { key, modRevision: revision } : pairOf(key, record)
  return {
    type: type === 'put' ? Event_EventType.PUT : Event_EventType.DELETE,
    kv,
    prevKv: previous === null ? null : pairOf(key, previous),
  }
}
