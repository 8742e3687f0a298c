import { type AuthChange, ROOT } from '@balsa/machine/internal'
import { beforeEach, expect, it } from 'vitest'
import { DirectStore } from './direct-store.test-support.js'
import { GuardedStore } from './guarded-store.js'

const NONE = new Uint8Array(0)
const call = { untilMs: 1000 }
const KEYS = { key: Buffer.from('k'), rangeEnd: Buffer.from('l') }
let store: DirectStore
const change = (made: AuthChange) => store.execute({ type: 'auth', change: made, user: ROOT })
const annsStore = () => new GuardedStore({ store, guard: store.machine.guard, principal: 'ann' })
const watchOf = (guarded: GuardedStore) =>
  guarded.watches.open({ ...KEYS, startRevision: 0, previous: false, noPut: false, noDelete: false }, () => undefined)

beforeEach(async () => {
  store = new DirectStore()
  for (const user of [ROOT, 'ann']) await change({ type: 'addUser', user, passwordHash: NONE })
  await change({ type: 'grantRole', user: ROOT, role: ROOT })
  await change({ type: 'addRole', role: 'keys' })
  await change({ type: 'grant', role: 'keys', permission: { ...KEYS, access: 'readWrite' } })
  await change({ type: 'grantRole', user: 'ann', role: 'keys' })
  await change({ type: 'enable', secret: new Uint8Array(32) })
})

it.each([
  ['a new member secret', [{ type: 'enable', secret: new Uint8Array(32).fill(1) }]],
  ['a new password', [{ type: 'setPassword', user: 'ann', passwordHash: NONE }]],
  [
    'a recreated user',
    [
      { type: 'deleteUser', user: 'ann' },
      { type: 'addUser', user: 'ann', passwordHash: NONE },
      { type: 'grantRole', user: 'ann', role: 'keys' },
    ],
  ],
] as const)('invalidates an earlier login for reads, writes and watches after this change: %s', async (_what, changes) => {
  const guarded = annsStore()
  const put = { type: 'put', stamp: null, key: Buffer.from('k1'), value: NONE } as const
  const watch = watchOf(guarded)
  expect(await guarded.execute(put, call)).toMatchObject({ type: 'written' })
  expect(watch.pull(1000)).toMatchObject({ type: 'events' })
  for (const made of changes) await change(made)
  expect(watch.pull(1000)).toEqual({ type: 'refused', code: 'UNAUTHENTICATED' })
  expect(watchOf(guarded).pull(1000)).toEqual({ type: 'refused', code: 'UNAUTHENTICATED' })
  await expect(guarded.execute(put, call)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  await expect(guarded.readWithAge({ type: 'get', key: put.key }, { ...call, consistency: 'stale' })).rejects.toMatchObject({
    code: 'UNAUTHENTICATED',
  })
  expect(await annsStore().execute(put, call)).toMatchObject({ type: 'written' })
})

it('a permission that is committed but not yet applied on this member allows a linearizable read, but not a stale read', async () => {
  const key = Buffer.from('x')
  const get = (consistency: 'linearizable' | 'stale') => annsStore().readWithAge({ type: 'get', key }, { ...call, consistency })
  const grant = { type: 'grant', role: 'keys', permission: { key, rangeEnd: NONE, access: 'read' } } as const
  store.late = [{ type: 'auth', change: grant, user: ROOT }]
  await expect(get('stale')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  expect(await get('linearizable')).toMatchObject({ answer: { record: null } })
  await change({ type: 'revoke', role: 'keys', range: grant.permission })
  await expect(get('linearizable')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
})

it("runs a member's command with the permissions of the user that it names, and ignores a user named by a client", async () => {
  const members = new GuardedStore({ store, guard: store.machine.guard, principal: '' })
  const put = { type: 'put', stamp: null, key: Buffer.from('secret'), value: NONE } as const
  expect(await members.execute({ ...put, user: 'ann' }, call)).toMatchObject({ code: 'PERMISSION_DENIED' })
  expect(await annsStore().execute({ ...put, user: ROOT }, call)).toMatchObject({ code: 'PERMISSION_DENIED' })
  expect(await members.execute(put, call)).toMatchObject({ type: 'written' })
})

it.each(['secret', 'absent', 'k1'])('refuses a batched get of %s to all but root, since it reveals writes to other keys', async (key) => {
  for (const each of ['secret', 'k1']) await store.execute({ type: 'put', stamp: null, key: Buffer.from(each), value: NONE, user: ROOT })
  const gets = (principal: string | null, read: number) => {
    const guarded = new GuardedStore({ store, guard: store.machine.guard, principal })
    return guarded.readWithAge({ type: 'gets', gets: [{ key, read, liveUntilMs: Infinity }] }, { ...call, consistency: 'linearizable' })
  }
  const { answer } = await gets(ROOT, 0)
  expect((await gets(ROOT, answer.read)).answer.outcomes).toEqual(['unchanged'])
  for (const read of [0, answer.read]) {
    await expect(gets('ann', read)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
    await expect(gets(null, read)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  }
})

it("hides a refused watch's position, which would reveal when keys were written", async () => {
  const anonymous = new GuardedStore({ store, guard: store.machine.guard, principal: null })
  const [never, noLonger] = [watchOf(anonymous), watchOf(annsStore())]
  await change({ type: 'revoke', role: 'keys', range: KEYS })
  expect(store.machine.watches.isAwaited).toBe(false)
  await store.execute({ type: 'put', stamp: null, key: Buffer.from('other'), value: NONE, user: ROOT })
  expect([never, noLonger].map(({ position, refusal }) => [position, refusal])).toEqual([
    [0, 'UNAUTHENTICATED'],
    [0, 'PERMISSION_DENIED'],
  ])
})
