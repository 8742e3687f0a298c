import {
  type WatchCreateRequest,
  WatchCreateRequest_FilterType as Filter,
  type WatchRequest,
  type WatchResponseInit,
  WatchService as WatchMethods,
} from '@balsa/proto/etcdserverpb'
import { Watch, WatchStream } from '@balsa/service/internal'
import { bidi, type Endpoint, type Sink } from './endpoint.js'
import { ETCD_ERRORS, rethrow } from './errors.js'
import type { EtcdMember } from './member.js'
import { isEmptyRange } from './range.js'
import { whileUpToDate } from './stream-end.js'
import { WatchEncoder } from './watch-encoder.js'

export class WatchService {
  readonly #member: EtcdMember

  constructor(member: EtcdMember) {
    this.#member = member
  }

  endpoints(): readonly Endpoint[] {
    return [bidi(WatchMethods.methods.Watch, (requests, sink) => this.watch(requests, sink))]
  }

  /** Watches continue after the client closes its request stream. The call ends when the client disconnects or the member stops. */
  async watch(requests: AsyncIterable<WatchRequest>, sink: Sink<WatchResponseInit>): Promise<void> {
    const output = new WatchEncoder(this.#member, sink)
    const stream = new WatchStream(this.#member, output)
    try {
      await whileUpToDate(this.#member, sink, Promise.race([output.failure, this.#listen(requests, stream, output).then(forever, rethrow)]))
    } finally {
      stream.close()
    }
  }

  async #listen(requests: AsyncIterable<WatchRequest>, stream: WatchStream, output: WatchEncoder): Promise<void> {
    let taken = 0
    for await (const request of requests) {
      if (this.#isForbidden(request)) await this.#member.authenticator.catchUp()
      const isFromNow = request.requestUnion?.case === 'createRequest' && request.requestUnion.value.startRevision === 0
      const recovering = isFromNow ? this.#member.whenRecovered() : null
      if (recovering) await recovering
      await stream.inTurn(() => this.#answer(request, stream, output))
      if (output.queuedBytes > MAX_UNREAD_BYTES) await output.writable()
      taken += 1
      if (taken % REQUESTS_PER_TURN === 0) await this.#member.turns.next()
    }
  }

  /** Whether the local state denies this watch. That state may lack a permission that was just granted through another member. */
  #isForbidden({ requestUnion }: WatchRequest): boolean {
    const { guard, principal } = this.#member
    return requestUnion?.case === 'createRequest' && guard.authorizer.ofWatch(principal, requestUnion.value) === 'PERMISSION_DENIED'
  }

  #answer({ requestUnion }: WatchRequest, stream: WatchStream, output: WatchEncoder): void {
    if (requestUnion?.case === 'createRequest') this.#create(requestUnion.value, stream, output)
    else if (requestUnion?.case === 'cancelRequest') stream.cancel(requestUnion.value.watchId)
    else if (requestUnion?.case === 'progressRequest') stream.requestProgress()
  }

  #create(request: WatchCreateRequest, stream: WatchStream, output: WatchEncoder): void {
    const { startRevision, filters, watchId } = request
    // An empty key means the start of the key space.
    const key = request.key.length === 0 ? ZERO : request.key
    const { rangeEnd } = request
    if (startRevision < 0) return output.refuse(ETCD_ERRORS.compacted[1])
    if (isEmptyRange({ key, rangeEnd })) return output.refuse('mvcc: watcher range is empty')
    const id = watchId === 0n ? stream.freeId() : watchId
    if (stream.has(id)) return output.refuse('mvcc: duplicate watch ID provided on the WatchStream')
    stream.add(
      new Watch(id, request.fragment, request.progressNotify, startRevision),
      // Copy the keys, which are views of a receive buffer that will be reused.
      {
        key: key.slice(),
        rangeEnd: rangeEnd.slice(),
        startRevision,
        previous: request.prevKv,
        noPut: filters.includes(Filter.NOPUT),
        noDelete: filters.includes(Filter.NODELETE),
      },
    )
  }
}

/** Yield to the event loop after this many requests, because thousands can arrive in one read. */
const REQUESTS_PER_TURN = 100
/** Requests are not read while the client has more than this many unread response bytes. */
const MAX_UNREAD_BYTES = 64 * 1024
/** Never settles, so that the end of the requests does not end the watches. */
const forever = (): Promise<never> => new Promise(() => {})
const ZERO = Uint8Array.of(0)
