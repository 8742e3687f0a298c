/** Checks every API method against every kind of caller. New methods are covered automatically. */
import { type AuthChange, type Principal, ROOT } from '@balsa/machine/internal'
import { newWatchCreateRequest, type WatchRequest, type WatchResponseInit } from '@balsa/proto/etcdserverpb'
import { GuardedStore } from '@balsa/service/internal'
import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { balsaEndpoints } from './balsa-v1/services.js'
import type { BidiEndpoint, Endpoint, UnaryEndpoint } from './etcd/endpoint.js'
import { ETCD_ERRORS } from './etcd/errors.js'
import { localOptions, LocalStore } from './etcd/local-store.test-support.js'
import { EtcdMember } from './etcd/member.js'
import { etcdEndpoints } from './etcd/services.js'
import { TestSink } from './etcd/sink.test-support.js'
import { GrpcCode, GrpcError } from '../transport/grpc/status.js'
import { Authenticator } from '../auth/authenticator.js'
import { guardedEndpoints } from './guarded-endpoints.js'
import { callersOf } from './method-rights.js'
import { makeToken } from '../auth/tokens.js'

const SECRET = new Uint8Array(32).fill(7)
const NOW = Date.parse('2026-12-19')
const store = new LocalStore()
const { guard } = store.machine
let today = NOW
const authenticator = new Authenticator({ guard, clusterId: store.clusterId, today: () => today, catchUp: () => store.hear() })
const options = localOptions(store)
const endpointsFor = (principal: Principal): readonly Endpoint[] => {
  const member = new EtcdMember({ ...options, guard, authenticator, principal, store: new GuardedStore({ store, guard, principal }) })
  return etcdEndpoints(member, balsaEndpoints(member))
}
let hasLeader = true
const endpoints = guardedEndpoints({ guard, authenticator, endpointsFor, hasLeader: () => hasLeader })
const tokens = new Map<string, string>([['anonymous', ''], ['a forger', 'bm8=.1.1.x']]) // biome-ignore format: pairs

beforeAll(async () => {
  const change = (made: AuthChange) => store.execute({ type: 'auth', change: made })
  for (const user of [ROOT, 'ann']) await change({ type: 'addUser', user, passwordHash: await authenticator.passwords.hash('pass') })
  await change({ type: 'grantRole', user: ROOT, role: ROOT })
  await change({ type: 'enable', secret: SECRET })
  for (const user of [ROOT, 'ann']) tokens.set(user, await authenticator.login({ user, password: 'pass', token: '' }))
})

// Enable authentication again before each test, because the AuthDisable case turns it off.
beforeEach(() => store.execute({ type: 'auth', change: { type: 'enable', secret: SECRET }, user: ROOT }))

/** Calls the endpoint with an empty request. Returns the authorization error's text, or null for any other outcome. */
async function refusal({ kind, method, handle }: Endpoint, who: string): Promise<string | null> {
  const token = tokens.get(who) ?? ''
  const sink = new TestSink({ token })
  const request = method.request.decode(new Uint8Array(0))
  const input = kind === 'bidi' ? (async function* () {})() : request
  // A call that blocks has been admitted.
  const settled = (async () => (handle as (input: unknown, sink: unknown) => unknown)(input, sink))()
  const turns = (async () => {
    for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve))
  })()
  try {
    await Promise.race([settled, turns])
    return null
  } catch (error) {
    if (!(error instanceof GrpcError)) return null
    const isRefusal =
      [GrpcCode.PERMISSION_DENIED, GrpcCode.UNAUTHENTICATED].includes(error.code as 7 | 16) || /user name is empty/.test(error.message)
    return isRefusal ? error.message : null
  }
}

const [EMPTY, INVALID, DENIED] = ['user name is empty', 'invalid auth token', 'permission denied'].map((text) => `etcdserver: ${text}`)
/** These methods validate an empty request before they check key permissions. */
const ASKS_FOR_KEYS = /^\/etcdserverpb\.KV\/(?:Range|RangeStream|DeleteRange|Compact)$/

const NAMES_A_USER = /\/UserAdd$/
const WATCH = '/etcdserverpb.Watch/Watch'

it('lets only status calls and holders of the secret past a closed gate, whatever the local state says', async () => {
  await store.execute({ type: 'auth', change: { type: 'disable' }, user: ROOT })
  const closed = new GrpcError(GrpcCode.UNAVAILABLE, 'closed')
  const stubsFor = (principal: Principal) => endpoints.map((endpoint) => ({ ...endpoint, handle: () => ({ principal }) }) as Endpoint)
  const atGate = () => Promise.reject(closed)
  const gated = guardedEndpoints({ guard, authenticator, endpointsFor: stubsFor, hasLeader: () => true, atGate })
  const served: string[] = []
  for (const { method, handle } of gated) {
    const call = async (sink: object): Promise<unknown> => handle({} as never, sink as never)
    if ((await call(new TestSink()).catch((error: unknown) => error)) !== closed) served.push(method.path.replace(/^.*\./, ''))
    const holder = Object.assign(new TestSink(), { hasSecret: true })
    expect(await call(holder)).toEqual({ principal: callersOf(method.path) === 'everybody' ? null : '' })
  }
  expect([...new Set(served)].sort()).toEqual([
    'Auth/AuthStatus',
    'Cluster/MemberList',
    'Health/Check',
    'Health/Watch',
    'Maintenance/Status',
    'Node/Status',
    'ServerReflection/ServerReflectionInfo',
  ])
})

describe('with authentication enabled', () => {
  it.each(endpoints.map((endpoint) => [endpoint.method.path, endpoint] as const))(
    'admits only the allowed callers to %s',
    async (path, endpoint) => {
      const callers = callersOf(path)
      // Watch refuses individual watches, not the stream.
      const open = callers === 'everybody' || path === WATCH
      // UserAdd returns "user name is empty" even to an admitted caller, because the request names no user.
      const inside = NAMES_A_USER.test(path) ? EMPTY : null
      expect(await refusal(endpoint, 'anonymous')).toBe(open ? inside : EMPTY)
      expect(await refusal(endpoint, 'a forger')).toBe(open ? inside : INVALID)
      const ann = await refusal(endpoint, 'ann')
      if (callers === 'root') expect(ann).toBe(DENIED)
      else if (!ASKS_FOR_KEYS.test(path)) expect([inside, DENIED]).toContain(ann)
      expect(await refusal(endpoint, ROOT)).toBe(inside)
    },
  )

  it('serves AuthStatus without a login', async () => {
    const { handle, method } = endpoints.find((each) => each.method.path === '/etcdserverpb.Auth/AuthStatus') as UnaryEndpoint
    expect(await handle(method.request.decode(new Uint8Array(0)), new TestSink())).toMatchObject({ enabled: true })
  })

  it('expires a token after a day, except for LeaseKeepAlive, and revokes it when its user is deleted', async () => {
    const [list, keepAlive] = ['Lease/LeaseTimeToLive', 'Lease/LeaseKeepAlive'].map((name) =>
      endpoints.find(({ method }) => method.path === `/etcdserverpb.${name}`),
    ) as [Endpoint, Endpoint]
    expect(await refusal(list, 'ann')).toBeNull()
    today = NOW + 25 * 3_600_000
    expect([await refusal(list, 'ann'), await refusal(keepAlive, 'ann'), await refusal(list, 'ann')]).toEqual([INVALID, null, INVALID])
    today = NOW
    expect(await refusal(list, 'ann')).toBeNull()
    await store.execute({ type: 'auth', change: { type: 'deleteUser', user: 'ann' }, user: ROOT })
    expect([await refusal(list, 'ann'), await refusal(keepAlive, 'ann')]).toEqual([INVALID, INVALID])
  })
})

it.each([
  ['anonymous', `InvalidArgument desc = ${EMPTY}`],
  ['a forger', `Unauthenticated desc = ${INVALID}`],
])("refuses each watch of %s but keeps the stream open, because npm's etcd3 would reconnect forever", async (who, reason) => {
  const { handle } = endpoints.find(({ method }) => method.path === WATCH) as BidiEndpoint<WatchRequest, WatchResponseInit>
  const sink = new TestSink<WatchResponseInit>({ token: tokens.get(who) ?? '' })
  const create = { requestUnion: { case: 'createRequest', value: newWatchCreateRequest() } } as const
  const watching = handle(
    (async function* () {
      yield create
      yield create
    })(),
    sink,
  )
  const refused = { created: true, canceled: true, watchId: -1n, cancelReason: `rpc error: code = ${reason}` }
  expect(await sink.count(2)).toMatchObject([refused, refused])
  const gone = new GrpcError(GrpcCode.CANCELLED, 'gone')
  sink.cancel(gone)
  await expect(watching).rejects.toBe(gone)
})

it('catches up on users and roles that changed through another member before it refuses a caller', async () => {
  const list = endpoints.find(({ method }) => method.path === '/etcdserverpb.Auth/UserList') as Endpoint
  const passwordHash = await authenticator.passwords.hash('pass')
  const late = (...changes: AuthChange[]) => (store.late = changes.map((change) => ({ type: 'auth', change, user: ROOT })))
  const [added, promoted] = [{ type: 'addUser', user: 'bob', passwordHash }, { type: 'grantRole', user: 'bob', role: ROOT }] as const // biome-ignore format: pairs
  late(added)
  tokens.set('bob', await authenticator.login({ user: 'bob', password: 'pass', token: '' }))
  expect(await refusal(list, 'bob')).toBe(DENIED)
  late(promoted)
  expect(await refusal(list, 'bob')).toBeNull()
  // A token from a member that has already applied the user's re-creation.
  const again = makeToken(
    { user: 'bob', passwordRevision: guard.state.revision + 2, endsMs: NOW + 1000 },
    { secret: SECRET, clusterId: store.clusterId },
  )
  tokens.set('bob', again)
  expect(await refusal(list, 'bob')).toBe(INVALID)
  late({ type: 'deleteUser', user: 'bob' }, added, promoted)
  expect(await refusal(list, 'bob')).toBeNull()
  expect(await refusal(list, 'anonymous')).toBe(EMPTY)
  late({ type: 'disable' })
  expect(await refusal(list, 'anonymous')).toBeNull()
})

it('refuses a call with the hasleader header at once if there is no leader', () => {
  const status = endpoints.find(({ method }) => method.path === '/etcdserverpb.Maintenance/Status') as UnaryEndpoint
  const ask = (hasleader: string) => status.handle({}, new TestSink({ hasleader }))
  hasLeader = false
  expect(() => ask('true')).toThrow(ETCD_ERRORS.noLeader[1])
  expect(() => ask('false')).not.toThrow()
  hasLeader = true
  expect(() => ask('true')).not.toThrow()
})
