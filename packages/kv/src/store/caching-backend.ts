import { type GetsAnswer, type GetsOutcome, withValue } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import { LocalBackend, type LocalChannel, type LocalMember, type LocalPorts } from './local-backend.js'
import { type CachedGet, ValueCache } from './value-cache.js'

export const CACHE_BYTES = 16 * 1024 * 1024

/** The backend of a store whose member runs in another thread. Its gets travel in batches, and only changed values come back. */
export class CachingBackend extends LocalBackend {
  readonly batchesGets = true

  constructor(member: LocalMember, ports: LocalPorts, cacheBytes: number = CACHE_BYTES) {
    // A channel ends when its member restarts or repairs itself. Read numbers then start again, so each channel has its own cache.
    const connect = (): LocalChannel => withCache(member.connect(), () => new ValueCache(cacheBytes))
    super({ connect, close: () => member.close(), ...(member.stopped === undefined ? {} : { stopped: member.stopped }) }, ports)
  }
}

function withCache(channel: LocalChannel, newCache: () => ValueCache): LocalChannel {
  let created: ValueCache | null = null
  return {
    get usable() {
      return channel.usable
    },
    get cluster() {
      return channel.cluster ?? null
    },
    watch: (request, credit, handlers) => channel.watch(request, credit, handlers),
    close: (reason) => channel.close(reason),
    request(request, handlers) {
      if (request.type !== 'query' || request.query.type !== 'gets') return channel.request(request, handlers)
      const cache = (created ??= newCache())
      const gets = request.query.gets.map(({ key }) => cache.find(key))
      const sent = channel.request(
        { type: 'query', query: { type: 'gets', gets }, consistency: request.consistency },
        {
          onAnswer(response) {
            invariant(response.type === 'answer' && response.answer.type === 'gets', 'the response has the type of the query')
            handlers.onAnswer({ type: 'answer', ageMs: response.ageMs, answer: complete(cache, gets, response.answer) })
          },
          onError: (error) => handlers.onError(error),
        },
      )
      // The batch has already waited for the end of its event-loop iteration.
      channel.flush?.()
      return sent
    },
  }
}

/** Fills in the unchanged records, and caches the others. The caller owns the values of the result. */
export function complete(cache: ValueCache, gets: readonly CachedGet[], { revision, read, nowMs, outcomes }: GetsAnswer): GetsAnswer {
  return { type: 'gets', revision, read, nowMs, outcomes: gets.map((get, at) => completeOne(cache, get, outcomes[at], read)) }
}

export function completeOne(cache: ValueCache, get: CachedGet, outcome: GetsOutcome | undefined, read: number): GetsOutcome {
  if (outcome === undefined || outcome === 'skipped') return 'skipped'
  if (outcome === 'unchanged') {
    const record = cache.confirm(get, read)
    return record === undefined ? 'skipped' : { record, liveUntilMs: get.liveUntilMs }
  }
  const { record, liveUntilMs } = outcome
  cache.add(get.key, record, read, liveUntilMs)
  return { record: record === null ? null : withValue(record, new Uint8Array(record.value)), liveUntilMs }
}
