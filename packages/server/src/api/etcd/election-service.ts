import { type GuardedWatcher, type KeyEntry, keyFromString, type WatchDelivery, type WatchRequest } from '@balsa/machine/internal'
import type { KeyValueInit } from '@balsa/proto/mvccpb'
import {
  type CampaignRequest,
  type CampaignResponseInit,
  ElectionService as ElectionMethods,
  type LeaderKey,
  type LeaderRequest,
  type LeaderResponseInit,
  type ProclaimRequest,
  type ProclaimResponseInit,
  type ResignRequest,
  type ResignResponseInit,
} from '@balsa/proto/v3electionpb'
import { type Caller, type Endpoint, serverStream, type Sink, unary } from './endpoint.js'
import { etcdError } from './errors.js'
import type { EtcdMember } from './member.js'
import { awaitTurn, firstOf, giveUp, isStill, takePlace, underName } from './queue-key.js'
import { pairOf, pairOfEntry } from './range.js'
import { whileUpToDate } from './stream-end.js'

/** v3electionpb.Election. Candidates queue as they do for a lock, and each key holds its candidate's proclaimed value. */
export class ElectionService {
  readonly #member: EtcdMember

  constructor(member: EtcdMember) {
    this.#member = member
  }

  endpoints(): readonly Endpoint[] {
    const { methods } = ElectionMethods
    return [
      unary(methods.Campaign, (request, caller) => this.campaign(request, caller)),
      unary(methods.Proclaim, (request) => this.proclaim(request)),
      unary(methods.Leader, (request) => this.leader(request)),
      serverStream(methods.Observe, (request, sink) => this.#observeUntilEnd(request, sink)),
      unary(methods.Resign, (request) => this.resign(request)),
    ]
  }

  /** Waits until the candidate is elected or the caller cancels. A repeated call, for example after a reconnect, updates the value. */
  async campaign({ name, lease, value }: CampaignRequest, caller: Caller): Promise<CampaignResponseInit> {
    const place = await takePlace(this.#member, { name, lease, value })
    const revision = await awaitTurn(this.#member, name, place, caller)
    const leader = { name, key: place.key, rev: place.createRevision, lease: place.lease }
    return { header: this.#member.header(revision), leader }
  }

  async proclaim({ leader, value }: ProclaimRequest): Promise<ProclaimResponseInit> {
    return { header: this.#member.header(await this.#put(given(leader), value)) }
  }

  async leader({ name }: LeaderRequest): Promise<LeaderResponseInit> {
    const { first, revision } = await firstOf(this.#member, name)
    if (first === null) throw etcdError('electionNoLeader')
    return { header: this.#member.header(revision), kv: pairOfEntry(first) }
  }

  /**
   * Streams the current leader, its successors and their proclaimed values. A slow client may miss intermediate ones. Finding the leader
   * scans every candidate, so it is done only when the leader leaves, not whenever a candidate joins or leaves.
   */
  async observe({ name }: LeaderRequest, sink: Sink<LeaderResponseInit>, end = sink.signal): Promise<void> {
    let wake = (): void => {}
    end.addEventListener('abort', () => wake())
    const isOver = (): boolean => end.aborted
    const change = async (watcher: GuardedWatcher): Promise<Change | null> => {
      for (let delivery = watcher.pull(PULL_BYTES); !isOver(); delivery = watcher.pull(PULL_BYTES)) {
        if (delivery !== null) return delivery.type === 'events' ? delivery : null
        await new Promise<void>((resolve) => (wake = resolve))
      }
      return null
    }
    while (!isOver()) {
      const { first, revision } = await firstOf(this.#member, name)
      const watcher = this.#member.store.watches.open(first === null ? anyUnder(name, revision) : leaderAt(first, revision), () => wake())
      try {
        let shown = first === null ? null : { revision, kv: pairOfEntry(first) }
        while (shown !== null) {
          if (!sink.send({ header: this.#member.header(shown.revision), kv: shown.kv })) await sink.writable()
          shown = proclaimed(await change(watcher))
        }
        if (first === null) await change(watcher)
      } finally {
        watcher.close()
      }
    }
  }

  /** Runs `observe` with its own abort signal, because the sink's signal does not fire if the stream ends for lack of a Raft leader. */
  async #observeUntilEnd(request: LeaderRequest, sink: Sink<LeaderResponseInit>): Promise<void> {
    const end = new AbortController()
    await whileUpToDate(this.#member, sink, this.observe(request, sink, end.signal)).finally(() => end.abort())
  }

  /** Gives up leadership. The call also succeeds if the candidate is no longer the leader. */
  async resign({ leader }: ResignRequest): Promise<ResignResponseInit> {
    const { key, rev } = given(leader)
    return { header: this.#member.header(await giveUp(this.#member, { key, createRevision: rev })) }
  }

  async #put({ key, rev, lease }: LeaderKey, value: Uint8Array): Promise<number> {
    const { succeeded, revision } = await this.#member.write(
      {
        type: 'txn',
        stamp: null,
        txn: {
          compares: [isStill(key, 'createRevision', rev)],
          // If no lease is given, the key keeps its current one. Without a lease, the candidate would lead forever.
          success: [{ type: 'put', key, value, lease: lease === 0n ? null : lease, previous: false }],
          failure: [],
        },
      },
      'txn',
    )
    if (!succeeded) throw etcdError('electionNotLeader')
    return revision
  }
}

function given(leader: LeaderKey | null): LeaderKey {
  if (leader === null) throw etcdError('electionNoLeaderField')
  if (leader.key.length === 0) throw etcdError('emptyKey')
  return leader
}

const PULL_BYTES = 64 * 1024
const EMPTY = new Uint8Array(0)

type Change = WatchDelivery & { readonly type: 'events' }

const anyUnder = (name: Uint8Array, revision: number): WatchRequest => ({
  ...underName(name),
  startRevision: revision + 1,
  previous: false,
  noPut: false,
  noDelete: true,
})

const leaderAt = ({ key }: KeyEntry, revision: number): WatchRequest => ({
  key: keyFromString(key),
  rangeEnd: EMPTY,
  startRevision: revision + 1,
  previous: false,
  noPut: false,
  noDelete: false,
})

/** Returns the leader's latest value in `change`. Returns null if `change` deletes the leader's key, even if it then recreates the key. */
function proclaimed(change: Change | null): { readonly revision: number; readonly kv: KeyValueInit } | null {
  const last = change?.events.at(-1)
  if (change === null || last === undefined || last.record === null || change.events.some(({ type }) => type === 'delete')) return null
  return { revision: change.revision, kv: pairOf(last.key, last.record) }
}
