/** The last phase of a run, after its history is checked: the cluster is re-created while clients are still running. */
import type { Client } from '@balsa/client'
import { CLIENT_NONCE_BYTES } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { recreate, type Recreation, takeImage } from '../faults/recreate.js'
import { violate } from '../invariants/violate.js'
import { converged } from '../swarm/convergence.js'
import type { KvMembers } from '../world/kv-members.js'
import { asError } from '../world/violation.js'
import { outcomeWithin, sleep, Tracked } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { bytesOf, DirectClient } from './direct-client.js'

/** How long clients may take to detect the re-creation. It allows for a half-open connection and the longest backoff. */
const NOTICE_MS = 10_000
/** A TTL long enough that no lease or session expires during this phase. */
const TTL_MS = 120_000
const DEADLINE_MS = 10_000
const SESSIONS = 3

/** Writes as a client without a history check would: it reuses its session id, and cannot detect that the cluster was re-created. */
type SessionWriter = (key: string) => Promise<unknown>

async function openSession(world: World, direct: DirectClient): Promise<SessionWriter> {
  const clientNonce = Uint8Array.from({ length: CLIENT_NONCE_BYTES }, () => world.random.int(256))
  const opened = await direct.execute({ type: 'openSession', ttlMs: TTL_MS, clientNonce }, DEADLINE_MS)
  invariant(opened.type === 'sessionOpened', 'openSession opens a session')
  let sequence = 0
  return (key) => {
    const stamp = { session: opened.session, sequence: ++sequence, firstUnanswered: sequence }
    return direct.execute({ type: 'put', stamp, key: bytesOf(key), value: bytesOf(key) }, DEADLINE_MS)
  }
}

const aborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(asError(signal.reason))))

async function consume(events: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of events);
}

/** Calls that wait without a deadline. Each gets its own client, so that it must detect the change by itself. */
const WAITERS: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
  watch: (client) => consume(client.watch({ prefix: 'r/' })),
  observe: (client) => consume(client.election('r-election').observe()),
  lead: (client) => client.lead('r-election', ({ signal }) => aborted(signal), { ttlMs: TTL_MS }),
  lease: async (client) => aborted((await client.lease(TTL_MS)).signal),
  'held lock': async (client) => aborted((await client.lock('r-lock', { ttlMs: TTL_MS })).signal),
  'awaited lock': (client) => client.lock('r-lock', { ttlMs: TTL_MS }),
}

class RecreationWorkload {
  readonly #world: World
  readonly #members: KvMembers
  readonly #direct: DirectClient
  readonly #openClient: () => Client
  #writes = 0

  constructor(world: World, members: KvMembers, openClient: () => Client) {
    this.#world = world
    this.#members = members
    this.#direct = new DirectClient(world, members, 'root')
    this.#openClient = openClient
  }

  async play(kind: Recreation): Promise<void> {
    const world = this.#world
    const image = await takeImage(world, this.#members, kind)
    // Usually re-create the cluster twice from one image. Both copies then use the same log indexes, so ids derived from an index collide.
    const isTwice = world.random.bool(0.7)
    if (isTwice) await recreate(world, image)
    const oldSessions = await this.#openSessions()
    for (const write of oldSessions) await this.#write(write)
    const idle = this.#openClient()
    await idle.put('r/idle', 'lost', { deadlineMs: DEADLINE_MS })
    const waiters = await this.#startWaiters()

    await recreate(world, image)
    world.coverage.hit(`cluster re-created ${kind}`)
    const newSessions = await this.#openSessions()
    const untilMs = world.nowMs + NOTICE_MS
    const survivors = [...oldSessions, (key: string) => idle.put(key, key, { deadlineMs: DEADLINE_MS })]
    for (let round = 0; round < 3; round++) {
      for (const write of newSessions) await this.#write(write)
      for (const write of round === 0 ? [] : survivors) await this.#write(write).catch(() => world.coverage.hit('old session refused'))
    }
    for (const [name, waiter] of waiters) {
      while (waiter.state === 'pending' && world.nowMs < untilMs) await sleep(world, 100)
      if (!(waiter.error instanceof BalsaError) || waiter.error.code !== 'CLUSTER_MISMATCH')
        violate(world, 'waiters-end', `${name} did not end with CLUSTER_MISMATCH after the cluster came back ${kind}: ${waiter.describe()}`)
    }
  }

  async #openSessions(): Promise<SessionWriter[]> {
    while (!converged(this.#world)) await sleep(this.#world, 20)
    const sessions: SessionWriter[] = []
    while (sessions.length < SESSIONS) sessions.push(await openSession(this.#world, this.#direct))
    return sessions
  }

  async #startWaiters(): Promise<Map<string, Tracked<unknown>>> {
    const waiters = new Map<string, Tracked<unknown>>()
    for (const [name, wait] of Object.entries(WAITERS)) {
      const client = this.#openClient()
      // Write first, because a client can detect the re-creation only if it has seen a write that the image lacks.
      await client.put(`r/${name}`, 'lost', { deadlineMs: DEADLINE_MS })
      waiters.set(name, new Tracked(wait(client)))
      await sleep(this.#world, 300)
    }
    return waiters
  }

  /** Writes a key and checks that it is stored. If it is missing, the writer received another write's result. */
  async #write(write: SessionWriter): Promise<void> {
    const key = `r/${++this.#writes}`
    await write(key)
    if ((await this.#direct.get(key, DEADLINE_MS)) !== key) violate(this.#world, 'own-result', `${key} was acknowledged, but is not stored`)
  }
}

export async function checkRecreation(world: World, members: KvMembers, kind: Recreation, openClient: () => Client): Promise<void> {
  const outcome = await outcomeWithin(world, TTL_MS, new RecreationWorkload(world, members, openClient).play(kind))
  if (outcome.state !== 'fulfilled') violate(world, 'serves-after-healing', `the re-created cluster does not serve: ${outcome.describe()}`)
}
