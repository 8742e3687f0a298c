import { ServerConnection } from '@balsa/client/internal'
import { CachingBackend, type ImmediateQuery, LocalBackend, type LocalChannel, SessionStore } from '@balsa/kv/internal'
import type { KvAnswer } from '@balsa/machine/internal'
import { BalsaError, crc32, SeededRandom } from '@balsa/raft'
import { READ_AT_ONCE } from '@balsa/raft/internal'
import { checkHistory } from '../checker/check.js'
import { type RegisterInput, registerModel } from '../checker/register.js'
import { violate } from '../invariants/violate.js'
import type { SimStreams } from '../network/sim-streams.js'
import type { KvMember, KvMembers } from '../world/kv-members.js'
import { MemberClock } from '../world/member-clock.js'
import { sleep } from '../world/waiting.js'
import { memberOf, type World } from '../world/world.js'
import type { ExclusiveWorkload } from './exclusive-workload.js'
import { History } from './history.js'

const GROUPS = ['a/', 'b/', 'c/', 'd/']
const keysOf = (prefix: string): string[] => [0, 1, 2].map((at) => `${prefix}${at}`)
/** Keys that expire just before a checked one, so that it stays hidden for a while before it is deleted. */
const BACKLOG = Array.from({ length: 40 }, (_, at) => `backlog/${at}`)
const EXPIRING = 'expiring '
const TTL_MS = 150
const DEADLINE_MS = 400
const GROW_AT_MS = 3000
const FIRST_CALLER = 200
/** So small that the ring wraps during a run. */
const CACHE_BYTES = 5000

/** A register whose value may vanish if it has a TTL, but can never return. */
const expiringRegister: typeof registerModel = {
  ...registerModel,
  step(state, input, output) {
    const next = registerModel.step(state, input, output)
    return next === undefined && state?.startsWith(EXPIRING) === true ? registerModel.step(null, input, output) : next
  },
}

/**
 * Gives each member a store with a value cache, as `openStore` does, and checks that their history is linearizable. A store outlives its
 * member's restarts, as it outlives a repair. Clocks must not drift. A single node's store reads at once, and the node grows to three.
 */
export class CacheWorkload implements ExclusiveWorkload {
  readonly name = 'cache'
  readonly #random: SeededRandom
  readonly #history = new History()
  /** When each expiring value must be gone, unless an election has moved its deadline. */
  readonly #expiries = new Map<string | null, { readonly atMs: number; readonly elections: number }>()
  #stores: SessionStore[] = []
  #values = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
  }

  caller(world: World, members: KvMembers, streams: SimStreams): () => Promise<unknown> {
    const random = this.#random
    const local = world.options.size === 1 ? members : null
    const open = ({ id }: { readonly id: number }): SessionStore => openStore(world, streams, id, random.fork(), local)
    this.#stores = world.members.map(open)
    let hasGrown = false
    return () => {
      if (local !== null && world.nowMs >= GROW_AT_MS) {
        grow(world, members)
        this.#stores.push(...world.members.slice(this.#stores.length).map(open))
      }
      const [store, prefix, draw] = [random.pick(this.#stores), random.pick(GROUPS), random.next()]
      const [keys, value] = [keysOf(prefix), String(++this.#values)]
      const key = random.pick(keys)
      const grown = local === null || hasGrown ? undefined : leaderOfThree(members)
      if (grown !== undefined) {
        hasGrown = true
        world.coverage.hit('single node with a cache has grown')
        return this.#missWrite(world, this.#stores[grown.replica.id - 1] ?? store, key, value, 2 * DEADLINE_MS)
      }
      if (draw < 0.03 && local === null) return this.#missWrite(world, store, key, value)
      if (draw < 0.25) return this.#write(world, [key], { f: 'put', value }, () => store.put(key, value))
      if (draw < 0.35) return this.#write(world, keys, { f: 'delete' }, () => store.delete({ prefix }))
      return draw < 0.45 ? this.#expire(world, store, key, EXPIRING + value) : this.#read(world, store, GROUPS.flatMap(keysOf))
    }
  }

  finish(world: World): void {
    const { verdict, failures } = checkHistory(this.#history.operations, expiringRegister)
    if (verdict === 'linearizable') return
    const name = verdict === 'undecided' ? 'linearizability-undecided' : 'linearizability'
    violate(world, name, failures.map(({ explanation }) => explanation).join('\n'))
  }

  async #write(world: World, keys: readonly string[], input: RegisterInput, call: () => Promise<unknown>): Promise<void> {
    const opened = keys.map((key) => this.#history.invoke(0, key, input, world.nowMs))
    try {
      await call()
      for (const open of opened) this.#history.complete(open, 'ok', 'done', world.nowMs)
    } catch (error) {
      const outcome = error instanceof BalsaError && error.family === 'refused' ? 'fail' : 'unknown'
      for (const open of opened) this.#history.complete(open, outcome, null, world.nowMs)
      throw error
    }
  }

  /** Isolates the store's member while a cached key changes, for so long that the change usually arrives in a snapshot. */
  async #missWrite(world: World, store: SessionStore, key: string, value: string, electionMs = 0): Promise<void> {
    await this.#read(world, store, [key])
    const own = world.members[this.#stores.indexOf(store)]?.id ?? 0
    const links = world.members
      .filter(({ id }) => id !== own)
      .flatMap(({ id }) => [world.network.link(own, id), world.network.link(id, own)])
    const writer = this.#random.pick(this.#stores.filter((other) => other !== store))
    for (const { cuts } of links) cuts.add(value)
    try {
      if (electionMs > 0) await sleep(world, electionMs)
      await this.#write(world, [key], { f: 'put', value }, () => writer.put(key, value))
      await sleep(world, DEADLINE_MS)
      for (let puts = 0; puts < 6; puts++) await writer.put('filler', new Uint8Array(1000))
    } finally {
      for (const { cuts } of links) cuts.delete(value)
    }
    await this.#read(world, store, [key])
  }

  /** Puts an expiring key, caches it, and reads it again right after its deadline. */
  async #expire(world: World, store: SessionStore, key: string, value: string): Promise<void> {
    const elections = world.coverage.count('elections won')
    const success = [...BACKLOG, key].map((each) => ({ type: 'put', key: each, value, ttlMs: each === key ? TTL_MS : TTL_MS - 1 }) as const)
    await this.#write(world, [key], { f: 'put', value }, () => store.transaction({ success }))
    const atMs = world.nowMs + TTL_MS + 1
    this.#expiries.set(value, { atMs, elections })
    for (let reads = 0; reads < 2; reads++) await this.#read(world, store, [key])
    await sleep(world, Math.max(0, atMs + 0.01 - world.nowMs))
    await this.#read(world, store, [key])
  }

  #read(world: World, store: SessionStore, keys: readonly string[]): Promise<unknown> {
    const get = async (key: string): Promise<void> => {
      const open = this.#history.invoke(this.#stores.indexOf(store) + 1, key, { f: 'get' }, world.nowMs)
      const entry = await store.get(key)
      const value = entry?.text() ?? null
      entry?.value.fill(0)
      const expiry = this.#expiries.get(value)
      const isLate = expiry !== undefined && open.calledMs >= expiry.atMs && expiry.elections === world.coverage.count('elections won')
      // No write has the marked value, so no order can explain a late read.
      this.#history.complete(open, 'ok', { value: isLate ? `${value}, after its TTL` : value }, world.nowMs)
    }
    return Promise.all(keys.map(get))
  }
}

/** Starts two more members, and asks the leader to add one that it lacks. A later call repeats a refused change. */
function grow(world: World, members: KvMembers): void {
  while (world.members.length < 3) world.join(false).start()
  const leader = members.serving.find(({ replica }) => replica.role === 'leader')?.replica
  const listed = leader?.status().configuration.members ?? []
  const missing = world.members.find(({ id }) => !listed.some((member) => member.id === id))
  if (missing === undefined) return
  leader?.changeMembership([{ type: 'add', member: memberOf(missing.id), promote: true, witness: false }]).catch(() => undefined)
}

/** Returns the leader, once all three members know that the other two can elect a new one. */
function leaderOfThree({ serving }: KvMembers): KvMember | undefined {
  const configurations = serving.map(({ replica }) => replica.status().configuration)
  const settled = configurations.filter(({ voters, votersOutgoing }) => voters.length === 3 && votersOutgoing.length === 0)
  return settled.length === 3 ? serving.find(({ replica }) => replica.role === 'leader') : undefined
}

/** Lets a connection also read at once from the process that first serves it, as a store on the member's thread does. */
function withImmediateReads(connection: ServerConnection, members: KvMembers, id: number): LocalChannel {
  let bound: { readonly member: KvMember; readonly channel: LocalChannel } | undefined
  const readAtOnce = (query: ImmediateQuery): KvAnswer | null => {
    const member = members.serving.find(({ replica }) => replica.id === id)
    bound ??= member && { member, channel: member.service.connect() }
    const answer = bound?.member === member ? (bound?.channel[READ_AT_ONCE]?.(query) ?? null) : null
    if (answer !== null) member?.life.member.world.coverage.hit('read served at once')
    return answer
  }
  return Object.assign(connection, { [READ_AT_ONCE]: readAtOnce })
}

function openStore(world: World, streams: SimStreams, id: number, random: SeededRandom, local: KvMembers | null): SessionStore {
  const owner = { alive: true, paused: false, hold: () => undefined }
  const clock = new MemberClock(world.scheduler, owner, { offsetMs: 0, rate: 1, turnMs: 0 })
  const connect = (): ServerConnection =>
    new ServerConnection({
      endpoint: `m${id}:client`,
      dialer: streams.dialer(FIRST_CALLER + id, owner),
      clock,
      crc32,
      connectTimeoutMs: DEADLINE_MS,
      maxBufferedBytes: Infinity,
      onWelcome: () => undefined,
      onClosed: () => undefined,
    })
  const member = { connect, stopped: new Promise<null>(() => undefined), close: async () => undefined }
  const backend =
    local === null
      ? new CachingBackend(member, { clock, random }, CACHE_BYTES)
      : new LocalBackend({ ...member, connect: () => withImmediateReads(connect(), local, id) }, { clock, random })
  return new SessionStore(backend, { clock, random, deadlineMs: DEADLINE_MS })
}
