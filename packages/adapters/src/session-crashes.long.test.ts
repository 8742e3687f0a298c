/**
 * Overlapping requests on three members with different wall clocks, through crashes and among the writes of release 0.6.0, in virtual
 * time. After each step, every session's key must hold the last save, and end within the bounds of a plain model.
 */
import { ServerResponse } from 'node:http'
import process from 'node:process'
import cookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import type { Namespace } from '@balsa/kv'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { SeededRandom } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import expressSession from 'express-session'
import fastify from 'fastify'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ServiceCluster, type TestMember } from '../../service/src/service-cluster.test-support.js'
import { ExpressSessionStore } from './express-session.js'
import { FastifySessionStore } from './fastify-session.js'

const seeds = process.env['BALSA_SEED']?.split(',').map(Number) ?? [3]
const STEPS = 400
const LIFETIMES_MS = [20_000, 40_000]
const TTL_MS = 30_000
const CLOCK_TTL_MS = 86_400_000
/** The applications' wall clocks differ by several times the slack. */
const SKEWS_MS = [0, 2000, -2000]
const MAX_SKEW_MS = 4000
const secret = 's'.repeat(32)

interface Session {
  saves?: number
  readonly cookie: { maxAge: number | null; readonly expires?: Date | null }
  destroy(done: (error?: unknown) => void): void
}

/** A library on one instance. `end` does what the library does at the end of a request, and `endAsReleased` what 0.6.0 then wrote. */
interface Library {
  create(maxAge: number | null): Promise<{ id: string; token: string; session: Session }>
  load(token: string): Promise<Session | null>
  end(session: Session): Promise<unknown>
  endAsReleased(id: string, session: Session, ttlMs: number): Promise<unknown>
}

const destroy = (session: Session): Promise<unknown> => new Promise((done) => session.destroy(done))

function expressOn(keys: Namespace, random: SeededRandom): Library {
  const store = new ExpressSessionStore(keys, { ttlMs: TTL_MS }).setMaxListeners(0)
  const ends = new WeakMap<Session, () => Promise<unknown>>()
  /** Runs the middleware on a request without a connection. */
  const begin = (token: string, maxAge: number | null = null) =>
    new Promise<Session & { id: string }>((resolve, reject) => {
      const request = { url: '/', headers: { cookie: `connect.sid=${token}` }, session: undefined as never }
      const response = new ServerResponse(request as never)
      Object.assign(request, { res: response })
      const ended = new Promise((done) => Object.assign(response, { end: done }))
      const options = { store, secret, resave: random.int(2) === 0, saveUninitialized: false, genid: () => `s${random.int(2 ** 30)}` }
      expressSession({ ...options, cookie: { maxAge: maxAge ?? undefined } })(request as never, response as never, (error?: unknown) => {
        if (error instanceof Error) return reject(error)
        ends.set(request.session, () => (response.end(), ended))
        resolve(request.session)
      })
    })
  return {
    async create(maxAge) {
      const session = await begin('', maxAge)
      return { id: session.id, token: encodeURIComponent(`s:${cookie.sign(session.id, secret)}`), session }
    },
    load: (token) => begin(token).then((session) => (session.saves === undefined ? null : session)),
    end: async (session) => ends.get(session)?.(),
    endAsReleased: (id, _, ttlMs) => keys.touch(`sessions/${id}`, ttlMs),
  }
}

async function fastifyOn(keys: Namespace): Promise<Library> {
  const app = fastify()
  await app.register(cookie)
  const addHook = vi.spyOn(app, 'addHook')
  await app.register(fastifySession, { secret, store: new FastifySessionStore(keys, { ttlMs: TTL_MS }) })
  const onSend = addHook.mock.calls.find(([name]) => name === 'onSend')?.[1] as (...given: unknown[]) => void
  const reply = { setCookie: () => undefined, clearCookie: () => undefined }
  const decrypt = (token: string, options = {}) =>
    new Promise<Session & { sessionId: string; encryptedSessionId: string }>((resolve, reject) => {
      const request = {} as { session: never }
      app.decryptSession(token, request as never, options, (error) => (error ? reject(error as Error) : resolve(request.session)))
    })
  return {
    async create(maxAge) {
      const session = await decrypt('', { maxAge })
      return { id: session.sessionId, token: session.encryptedSessionId, session }
    },
    load: (token) => decrypt(token).then((session) => (session.saves === undefined ? null : session)),
    end: (session) => new Promise((done) => onSend({ session, cookies: {}, protocol: 'https' }, reply, '', done)),
    endAsReleased: (id, session, ttlMs) =>
      keys.put(`sessions/${id}`, JSON.stringify({ __fastifySessionMetadata: undefined, ...session }), { ttlMs }),
  }
}

interface Instance {
  readonly member: TestMember
  readonly skewMs: number
  readonly library: Library
}

/** The model of one session. Times are those of `#now`. */
interface User {
  readonly id: string
  readonly token: string
  saves: number
  lifetimeMs: number
  lifetimeChanges: number
  earliestMs: number
  latestMs: number
  /** The date that 0.6.0 would have stored, which @fastify/session compares with its instance's wall clock. */
  date: number
}

interface OpenRequest {
  readonly instance: Instance
  readonly user: User
  readonly session: Session
  readonly read: User
}

class SessionRun {
  readonly counts = { skipped: 0, renewed: 0, overlapped: 0, expired: 0, loggedOut: 0, crashes: 0 }
  readonly #cluster: ServiceCluster
  readonly #random: SeededRandom
  readonly #isFastify: boolean
  readonly #instances: Instance[] = []
  readonly #users: User[] = []
  readonly #releasedWrites = new Set<number | undefined>()
  #open: OpenRequest[] = []
  #skewMs = 0

  constructor(cluster: ServiceCluster, seed: number, isFastify: boolean) {
    this.#cluster = cluster
    this.#random = new SeededRandom(seed)
    this.#isFastify = isFastify
  }

  get wallMs(): number {
    return 1_800_000_000_000 + this.#cluster.clock.now() + this.#skewMs
  }

  /** The time on which keys expire. A leader change shifts it a little, for every key. */
  get #now(): number {
    return CLOCK_TTL_MS - (this.#key('clock')?.remainingMs ?? Number.NaN)
  }

  async start(member: TestMember): Promise<void> {
    const [keys, at] = [this.#cluster.storeOn(member), member.replica.id - 1]
    await this.#cluster.run(keys.put('clock', '{}', { ttlMs: CLOCK_TTL_MS, ifAbsent: true }).catch(() => undefined))
    const library = this.#isFastify ? await fastifyOn(keys) : expressOn(keys, this.#random)
    this.#instances[at] = { member, skewMs: SKEWS_MS[at] ?? 0, library }
  }

  async step(): Promise<void> {
    const dice = this.#random.int(100)
    if (this.#users.length === 0 || dice < 3) await this.#logIn()
    else if (dice < 5) await this.#crash()
    else if (dice < 6) await this.#pause()
    else if (dice < 20) await this.#cluster.clock.advanceAsync(this.#random.int(500))
    else if (dice < 55 || this.#open.length === 0) await this.#begin()
    else await this.#end(this.#open.splice(this.#random.int(this.#open.length), 1)[0])
    await this.#cluster.clock.advanceAsync(10)
    for (const user of this.#users.slice(-3)) this.#check(user)
  }

  #enter(instance = this.#random.pick(this.#instances)): Instance {
    this.#skewMs = instance.skewMs
    return instance
  }

  /** Waits until a session is about to end, or has just ended, and requests it. */
  async #pause(): Promise<void> {
    const user = this.#users.at(-1) as User
    const untilMs = this.#random.pick([user.earliestMs - 100, user.latestMs + 100])
    this.#open = []
    await this.#cluster.clock.advanceAsync(Math.max(0, untilMs - this.#now))
    await this.#begin(user)
  }

  async #logIn(): Promise<void> {
    const instance = this.#enter()
    const maxAge = this.#random.pick([null, ...LIFETIMES_MS])
    const { session, ...names } = await instance.library.create(maxAge)
    const user = { ...names, saves: 0, lifetimeMs: maxAge ?? TTL_MS, lifetimeChanges: 0, earliestMs: 0, latestMs: 0, date: 0 }
    this.#users.push(user)
    await this.#save({ instance, user, session, read: { ...user } })
  }

  async #begin(user = this.#random.pick(this.#users.slice(-2))): Promise<void> {
    const [instance, startMs] = [this.#enter(), this.#now]
    const session = await this.#cluster.run(instance.library.load(user.token))
    // Fastify ends a session by its stored date, so an instance whose clock is behind accepts it for that much longer.
    const isLateBySkew = this.#isFastify && startMs > user.latestMs && startMs <= user.latestMs + MAX_SKEW_MS && user.latestMs > 0
    if (session === null || isLateBySkew) {
      expect(this.#now >= user.earliestMs || (this.#isFastify && this.wallMs >= user.date), 'the session ended early').toBe(true)
      if (user.latestMs > 0) this.counts.expired += 1
      this.#users.splice(this.#users.indexOf(user), 1)
      this.#open = this.#open.filter((request) => request.user !== user)
      return
    }
    expect(startMs, 'the session ended late, or returned').toBeLessThanOrEqual(user.latestMs)
    expect(session.saves).toBe(user.saves)
    const request = { instance, user, session, read: { ...user } }
    if (this.#random.int(10) > 0) return void this.#open.push(request)
    const bounds = this.#boundsOf(request)
    await this.#cluster.run(instance.library.endAsReleased(user.id, session, Math.ceil(bounds.earliestMs - this.#now)))
    await this.#cluster.clock.advanceAsync(10)
    this.#releasedWrites.add(this.#key(`sessions/${user.id}`)?.modRevision)
    Object.assign(user, bounds)
  }

  /** When the session may end, if this request ends now. */
  #boundsOf({ session, read }: OpenRequest): Pick<User, 'earliestMs' | 'latestMs' | 'date'> {
    const { expires } = session.cookie
    const leftMs = this.#isFastify && expires ? expires.getTime() - this.wallMs : read.lifetimeMs
    const earliestMs = this.#now + leftMs
    return { earliestMs, latestMs: earliestMs + read.lifetimeMs / 100, date: expires ? this.wallMs + leftMs : Infinity }
  }

  async #end(request: OpenRequest | undefined): Promise<void> {
    invariant(request !== undefined, 'a request is open')
    const { user, session, read } = request
    const dice = this.#random.int(100)
    this.#enter(request.instance)
    if (dice >= 20 || this.#now > user.earliestMs - 1000) return this.#renew(request)
    if (dice < 4) {
      expect(await this.#cluster.run(destroy(session))).toBeFalsy()
      this.counts.loggedOut += 1
      return void Object.assign(user, { earliestMs: 0, latestMs: 0 })
    }
    if (dice < 9 && session.cookie.expires) session.cookie.maxAge = read.lifetimeMs = this.#random.pick(LIFETIMES_MS)
    return this.#save(request)
  }

  async #save(request: OpenRequest): Promise<void> {
    const { instance, user, session, read } = request
    if (read.lifetimeMs !== user.lifetimeMs) user.lifetimeChanges += 1
    session.saves = user.saves + 1
    Object.assign(user, this.#boundsOf(request), { saves: session.saves, lifetimeMs: read.lifetimeMs })
    expect(await this.#cluster.run(instance.library.end(session))).toBeFalsy()
  }

  async #renew(request: OpenRequest): Promise<void> {
    const { instance, user, session, read } = request
    const [bounds, before] = [this.#boundsOf(request), this.#stored(user)]
    await this.#cluster.run(instance.library.end(session))
    vi.runOnlyPendingTimers()
    await this.#cluster.clock.advanceAsync(30)
    const after = this.#stored(user)
    // Fastify keeps a session through a request that has begun in time.
    if (this.#isFastify && before === null && after !== null && user.latestMs > 0) Object.assign(user, bounds)
    if (before === null || (after === null && this.#now >= user.earliestMs)) return
    // A key of 0.6.0 gets its grace period from this request's time. The later date in its JSON stays, as sessions.slow.test.ts checks.
    if (this.#isFastify && after !== null && this.#releasedWrites.has(before.modRevision))
      user.earliestMs = Math.min(user.earliestMs, after.endMs)
    this.counts[after?.modRevision === before.modRevision ? 'skipped' : 'renewed'] += 1
    if (read.saves !== user.saves) this.counts.overlapped += 1
    if (user.lifetimeMs >= read.lifetimeMs) user.latestMs = Math.max(user.latestMs, bounds.latestMs)
    if (read.lifetimeChanges === user.lifetimeChanges && bounds.earliestMs > user.earliestMs)
      Object.assign(user, { earliestMs: bounds.earliestMs, date: bounds.date })
  }

  /** Cuts the power of a member, if possible during a renewal. */
  async #crash(): Promise<void> {
    const cluster = this.#cluster
    const request = this.#open.at(0)
    const instance = this.#enter(request?.instance)
    if (request) {
      request.user.latestMs &&= Math.max(request.user.latestMs, this.#boundsOf(request).latestMs)
      void instance.library.end(request.session)
      await cluster.clock.advanceAsync(this.#random.int(6))
      if (this.#random.int(2) === 0) vi.runOnlyPendingTimers()
      await cluster.clock.advanceAsync(this.#random.int(6))
    }
    const { replica, fileSystem } = instance.member
    const disk = fileSystem.fork()
    disk.crash()
    cluster.network.isolate(replica.id)
    await cluster.stop(instance.member)
    this.#open = this.#open.filter((each) => each.instance !== instance)
    await cluster.clock.advanceAsync(2000)
    cluster.network.heal()
    await this.start(await cluster.open(replica.id, [1, 2, 3], MAX_CLUSTER_VERSION, disk))
    this.counts.crashes += 1
  }

  #key(key: string): { json: string; modRevision: number; remainingMs: number } | null {
    const { machine } = this.#cluster.withRole('leader')
    const { record } = machine.query({ type: 'get', key: Buffer.from(key) })
    if (record === null) return null
    const { lease } = machine.query({ type: 'lease', lease: record.lease, withKeys: false, keysFrom: '' })
    invariant(lease !== null, 'the key has a lease')
    const json = Buffer.from(record.value).toString()
    return lease.remainingMs === 0 ? null : { json, modRevision: record.modRevision, remainingMs: lease.remainingMs }
  }

  #stored({ id }: User): { saves: unknown; modRevision: number; endMs: number } | null {
    const key = this.#key(`sessions/${id}`)
    if (key === null) return null
    const { saves, cookie: stored } = JSON.parse(key.json) as { saves?: number; cookie: { originalMaxAge: number | null } }
    // Fastify's key outlasts its session by a lifetime, unless 0.6.0 has written it.
    const graceMs = this.#isFastify && !this.#releasedWrites.has(key.modRevision) ? (stored.originalMaxAge ?? 0) : 0
    return key.remainingMs > graceMs ? { saves, modRevision: key.modRevision, endMs: this.#now + key.remainingMs - graceMs } : null
  }

  #check(user: User): void {
    const stored = this.#stored(user)
    expect(stored?.endMs ?? this.#now, 'the session ends early').toBeGreaterThanOrEqual(user.earliestMs)
    expect(stored?.endMs ?? 0, 'the session ends late, or has returned').toBeLessThanOrEqual(user.latestMs)
    expect(stored?.saves ?? user.saves, 'a save was undone').toBe(user.saves)
  }
}

describe.each(['Express', 'Fastify'])('%s', (name) => {
  it.each(seeds)('no session ends early or late, loses a save or returns after a logout (BALSA_SEED=%i)', async (seed) => {
    const cluster = await ServiceCluster.start(Array(3).fill(MAX_CLUSTER_VERSION), [0, 0, 0])
    const run = new SessionRun(cluster, seed, name === 'Fastify')
    const spies = [
      vi.spyOn(Date, 'now').mockImplementation(() => run.wallMs),
      vi.spyOn(performance, 'now').mockImplementation(() => cluster.clock.now()),
    ]
    onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
    // The run sends the postponed renewals, whose timers would fire in real time.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    for (const member of cluster.members) await run.start(member)
    for (let step = 0; step < STEPS; step++) await run.step()
    expect(Math.min(...Object.values(run.counts)), JSON.stringify(run.counts)).toBeGreaterThan(0)
  })
})
