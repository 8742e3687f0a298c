import { afterAll, beforeAll, expect, it } from 'vitest'
import { fromText } from './bytes.js'
import { readLeases, revokeLease } from './leases.js'
import { startMember } from './member.test-support.js'

let started: Awaited<ReturnType<typeof startMember>>

beforeAll(async () => {
  started = await startMember()
})
afterAll(() => started.close())

it('lists leases with their keys and remaining time, and deletes the keys on revocation', async () => {
  const { gateway } = started
  expect(await readLeases(gateway, 10)).toEqual({ leases: [], total: 0, next: null })
  const granted: string[] = []
  for (const TTL of [60, 600]) granted.push((await gateway.call<{ ID: string }>('v3/lease/grant', { TTL })).ID)
  for (const name of ['lock/a', 'lock/b']) await gateway.call('v3/kv/put', { key: fromText(name).toBase64(), value: '', lease: granted[0] })
  const { leases, total } = await readLeases(gateway, 10)
  expect([total, leases.length]).toEqual([2, 2])
  const held = leases.find(({ grantedSeconds }) => grantedSeconds === 60)
  expect(held?.keys).toEqual(['lock/a', 'lock/b'].map(fromText))
  expect(held?.leftSeconds).toBeGreaterThan(50)
  expect(held?.leftSeconds).toBeLessThanOrEqual(60)
  expect(await readLeases(gateway, 1)).toMatchObject({ leases: [{}], total: 2 })
  await revokeLease(gateway, held?.id ?? '')
  expect(await readLeases(gateway, 10)).toMatchObject({ leases: [{ grantedSeconds: 600, keys: [] }], total: 1 })
  expect(await gateway.call('v3/kv/range', { key: fromText('lock/a').toBase64() })).not.toHaveProperty('kvs')
})

it('refuses to list leases for a user who may not read all their keys', async () => {
  const { gateway } = started
  const { ID } = await gateway.call<{ ID: string }>('v3/lease/grant', { TTL: 60 })
  await gateway.call('v3/kv/put', { key: fromText('secret').toBase64(), value: '', lease: ID })
  for (const [path, message] of [
    ['user/add', { name: 'root', password: 'root' }],
    ['user/grant', { user: 'root', role: 'root' }],
    ['user/add', { name: 'guest', password: 'guest' }],
    ['enable', {}],
  ] as const)
    await gateway.call(`v3/auth/${path}`, message)
  await gateway.logIn('guest', 'guest')
  await expect(readLeases(gateway, 10)).rejects.toMatchObject({ reason: 'permission' })
  await gateway.logIn('root', 'root')
  const { leases } = await readLeases(gateway, 10)
  expect(new Map(leases.map(({ grantedSeconds, keys }) => [grantedSeconds, keys]))).toEqual(
    new Map([
      [60, [fromText('secret')]],
      [600, []],
    ]),
  )
})
