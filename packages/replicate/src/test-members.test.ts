/** Deploys as users write them in their tests, with the types that they get. */
import { describe, expect, it } from 'vitest'
import { testCluster } from './test-cluster.js'

const commands = { nothing: () => undefined }
const whole = <State>(state: State): State => state
const single = <State extends object>(initial: State) => testCluster({ size: 1, initial, commands })

describe('a migration and a new field', () => {
  type Shop = { sales: number[]; fee: number; total: number; label: string; at: Date }
  const initial = { sales: [], fee: 200, total: 0, label: '' }

  it.each<[string, (state: Shop) => unknown]>([
    ['store NaN in state.total; it read state.total', (state) => state.sales.forEach((n) => (state.total += n))],
    ['store NaN in state.fee', (state) => (state.fee *= 100)],
    ['store an invalid Date in state.at', (state) => (state.at = new Date(state.fee))],
    ['store text made from a missing value in state.label', (state) => (state.label += '!')],
    ['store undefined in state.total', (state) => (state.total = state.fee)],
  ])('fails and changes nothing: %s', async (message, wrong) => {
    const cluster = await single({ sales: [20, 30] })
    const migrations = { first: (state: Shop) => state.sales.push(1), wrong }
    await expect(cluster.deploy({ initial, commands, migrations })).rejects.toThrow(message)
    await cluster.deploy({ initial: { sales: [] }, commands })
    expect([await cluster.read(whole), cluster.status(1).outdated]).toEqual([{ sales: [20, 30] }, false])
  })

  it('a migration may test for the field, set it, and move values that were already stored', async () => {
    const cluster = await testCluster({
      size: 1,
      from: { initial: { sales: [20, 30], old: NaN, users: [{ first: 'undefined' }] }, commands },
      initial: { sales: [0], total: 0, fee: 200, mean: 0, users: [{ name: '' }] },
      commands,
      migrations: {
        total: (state) => (state.total ??= state.sales.reduce((sum, n) => sum + n)),
        cents: (state) => state.fee && (state.fee *= 100),
        rename(state) {
          state.mean = state['old'] as number
          delete state['old']
          for (const user of state.users) user.name = user['first'] as string
        },
        declared: (state: { users: { first?: string }[]; gone: number }) => delete state.users[0]?.first,
      },
    })
    const expected = { sales: [20, 30], total: 50, fee: 200, mean: NaN, users: [{ name: 'undefined' }] }
    expect([await cluster.read(whole), cluster.warnings]).toEqual([expected, []])
  })

  it('a migration compiles for a state with recursive types and tuples', async () => {
    type Json = number | Json[] | { [key: string]: Json }
    const from: { initial: { json: Json; pair: [number, string] }; commands: typeof commands } = {
      initial: { json: 1, pair: [2, ''] },
      commands,
    }
    const cluster = await testCluster({
      ...from,
      size: 1,
      from,
      migrations: { wrap: (state) => (state.json = [state.json, state.pair[0]]) },
    })
    expect(await cluster.read(({ json }) => json)).toEqual([1, 2])
  })

  it.each([
    ['moves', (coupons: object) => coupons, { SUMMER: 5 }, []],
    ['copies', (coupons: object) => ({ ...coupons }), {}, ['state.vouchers.WELCOME', 'state.vouchers.SUMMER']],
  ])('a deleted key stays deleted when a migration %s its object', async (_, convert, vouchers, missing) => {
    const coupons: Record<string, number> = { WELCOME: 10 }
    const cluster = await testCluster({ size: 1, initial: { coupons }, commands: { use: (state) => delete state.coupons['WELCOME'] } })
    await cluster.commands.use()
    const rename = (state: { coupons?: object; vouchers: object }) =>
      (state.vouchers = convert(state.coupons ?? {})) && delete state.coupons
    await cluster.deploy({ initial: { vouchers: { WELCOME: 10, SUMMER: 5 } }, commands, migrations: { rename } }).catch(() => undefined)
    expect([await cluster.read(whole), cluster.status(1).missingFields]).toEqual([{ vouchers }, missing])
  })

  type Loose = Record<string, unknown>
  it.each<[string, (state: Loose) => unknown, object]>([
    ['a default', (state) => (state['fee'] ??= 0), { fee: 0 }],
    ['a fallback', (state) => (state['a'] = state['old'] ?? 5), { a: 5 }],
    ['text with "undefined"', (state) => (state['a'] = state['old'] ?? 'undefined term'), { a: 'undefined term' }],
    ['text with "NaN"', (state) => 'list' in state || (state['list'] = ['NaN']), { list: ['NaN'] }],
    ['undefined', (state) => (state['a'] ??= 1) && (state['n'] = undefined), { a: 1, n: undefined }],
    ['a random value', (state) => [state['fee'], (state['a'] = Math.random())], { a: expect.any(Number) }],
  ])('a migration that looks for a missing field may store %s', async (_, migrate, stored) => {
    const initial = { n: 1, mean: NaN, fee: 200 }
    const cluster = await (await single({ n: 1, mean: NaN })).deploy({ initial, commands, migrations: { migrate } })
    expect(await cluster.read(whole)).toEqual({ ...initial, ...stored })
  })

  it.each<(state: Loose) => unknown>([
    (state) => (state['a'] = NaN),
    (state) => (state['a'] ??= NaN),
    (state) => 'a' in state || (state['a'] = NaN),
    (state) => (state['a'] = Number(state['price'])),
    (state) => (state['a'] ??= state['mean']),
  ])('a migration fails if it stores another NaN, although no missing field has caused it (%#)', async (migrate) => {
    const initial = { price: '2 EUR', mean: NaN }
    await expect((await single(initial)).deploy({ initial, commands, migrations: { migrate } })).rejects.toMatchObject({
      message: 'migration "migrate" failed: it would store NaN in state.a',
      hint: expect.stringContaining('store null'),
    })
  })

  it.each([(state: Shop) => (state.fee *= 100), (state: Shop) => (state.label += '!')])(
    'flawed values in the state do not excuse one that is made from a missing field (%#)',
    async (wrong) => {
      const cluster = await single({ mean: NaN, name: 'undefined' })
      await expect(cluster.deploy({ initial, commands, migrations: { wrong } })).rejects.toThrow('it would store')
    },
  )

  const appending = (names: string[]) => new Map(names.map((name) => [name, (state: { ran: string }) => (state.ran += name)]))
  it('migrations whose names are all numbers run in their order', async () => {
    const migrations = Object.fromEntries(appending(['09', '10', '11']))
    const cluster = await (await single({ ran: '' })).deploy({ initial: { ran: '' }, commands, migrations })
    expect(await cluster.read(whole)).toEqual({ ran: '091011' })
  })

  it.each([[['1', 'fix']], [['fix', '1']], [['init', '09', '10', 'fix']]])('migrations named %j need a Map', async (names) => {
    const cluster = await single({ ran: '' })
    const deploy = (migrations: object) => cluster.deploy({ initial: { ran: '' }, commands, migrations: migrations as never })
    await expect(deploy(Object.fromEntries(appending(names)))).rejects.toMatchObject({ hint: expect.stringContaining('as a Map') })
    expect(await (await deploy(appending(names))).read(whole)).toEqual({ ran: names.join('') })
  })

  it('a migration fails if it changes nothing, and returns a part of a new state', async () => {
    const initial = { price: 2, fee: 1, name: '' }
    const migrations = { cents: (state: { price: number }) => ({ price: state.price * 100 }) }
    await expect((await single(initial)).deploy({ initial, commands, migrations })).rejects.toThrow('it changed nothing, and returned')
  })

  it('a returned state is refused although a stored field has another type than in initial', async () => {
    const migrations = { cents: (state: object) => ({ ...state, price: 200 }) }
    const cluster = await single({ price: 2, owner: null })
    await expect(cluster.deploy({ initial: { price: 0, owner: '' }, commands, migrations })).rejects.toThrow('returned a new state')
  })

  it.each([{ n: 1 }, { n: 1, list: [] }])('a migration may return a report (%j)', async (initial) => {
    const migrations = { none: () => ({ changed: 0 }), some: (state: { n: number }) => ({ n: state.n++ }) }
    const cluster = await (await single(initial)).deploy({ initial, commands, migrations })
    expect([await cluster.read(({ n }) => n), cluster.warnings]).toEqual([2, []])
  })
})

describe('a new key of initial', () => {
  it('is added however it is spelled', async () => {
    const initial = { visits: 0, stock: { a: 1, '4006381333931': 5 } }
    expect(await (await (await single({ stock: { a: 1 } })).deploy({ initial, commands })).read(whole)).toEqual(initial)
  })

  it('is withheld, whatever its type and place, if a field leaves without a migration', async () => {
    const before = { initial: { nextId: 1 }, commands: { order: (state: { nextId: number }) => state.nextId++ } }
    type Moved = { counters: { nextId: number } }
    const moved = { initial: { counters: { nextId: 1 } }, commands: { order: (state: Moved) => state.counters.nextId++ } }
    const cluster = await testCluster({ size: 1, ...before })
    expect([await cluster.commands.order(), await cluster.commands.order()]).toEqual([1, 2])
    await expect(cluster.deploy(moved)).rejects.toThrow('state.counters was not added')
    await expect(cluster.commands.order()).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
    const move = (state: Record<string, unknown>) => [(state['counters'] = { nextId: state['nextId'] }), delete state['nextId']]
    expect(await (await cluster.deploy({ ...moved, migrations: { move } })).commands.order()).toBe(3)
  })

  it('is added if a migration has deleted the fields that leave, also after a rollback', async () => {
    const first = { initial: { n: 0, old: { views: 0 } }, commands }
    const migrations = { drop: { run: (state: { old?: object }) => delete state.old, compatible: true } }
    const cluster = await testCluster({ size: 1, from: first, initial: { n: 0, visits: 0 }, commands, migrations })
    await cluster.deploy(first)
    const initial = { n: 0, visits: 0, refunds: 0 }
    expect(await (await cluster.deploy({ initial, commands, migrations })).read(whole)).toEqual(initial)
  })

  it.each([(name: string) => ({ admins: { root: true, [name]: true } }), (name: string) => ({ [name]: 'admin' })])(
    'is reported, and not added, if it takes the place of another (%#)',
    async (seed) => {
      const cluster = await single<object>(seed('ann'))
      for (const name of ['bob', 'bob', 'eve']) await expect(cluster.deploy({ initial: seed(name), commands })).rejects.toThrow(`.${name}`)
      expect([await cluster.read(whole), cluster.warnings.length]).toEqual([seed('ann'), 3])
    },
  )

  it('at the top level is withheld if a field goes, so that a renamed counter does not start again', async () => {
    const before = { initial: { orders: [], nextId: 1 }, commands: { order: (state: { nextId: number }) => state.nextId++ } }
    const renamed = {
      initial: { orders: [], nextOrderId: 1 },
      commands: { order: (state: { nextOrderId: number }) => state.nextOrderId++ },
    }
    const cluster = await testCluster({ size: 1, ...before })
    await cluster.commands.order()
    await expect(cluster.deploy(renamed)).rejects.toThrow('state.nextOrderId')
    await expect(cluster.commands.order()).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
    const rename = (state: Record<string, unknown>) => [(state['nextOrderId'] = state['nextId']), delete state['nextId']]
    expect(await (await cluster.deploy({ ...renamed, migrations: { rename } })).commands.order()).toBe(2)
  })

  it.each([
    ['at the top level', () => ({ n: 0, [`u${Math.random()}`]: 'admin' })],
    ['in an object', () => ({ users: { root: 'owner', [`u${Math.random()}`]: 'admin' } })],
  ])('does not pile up if each member generates it beside a fixed one: %s', async (_, seed) => {
    const cluster = await testCluster({ initial: seed(), commands })
    for (const id of [1, 2, 3, 1]) await cluster.deploy({ initial: seed(), commands }, { members: [id] }).catch(() => undefined)
    expect(JSON.stringify(await cluster.read(whole)).match(/admin/g)).toHaveLength(1)
    expect(cluster.status(1).missingFields).toHaveLength(1)
  })

  type Day = { day: Record<string, number> }
  it.each<[string, (state: Day) => unknown, object, string[]]>([
    ['returns after a reset', (state) => (state.day = { sold: 1 }), { sold: 1, revenue: 0 }, []],
    ['returns after a copy and a reset', (state) => [{ ...state.day }, (state.day = { sold: 0 })], { sold: 0, revenue: 0 }, []],
    ['stays away after a deletion', (state) => delete state.day['revenue'], { sold: 1 }, []],
    ['stays away after a clearing', (state) => (state.day = {}), {}, []],
    [
      'is reported after a filter',
      (state) => (state.day = Object.fromEntries(Object.entries(state.day).slice(0, 1))),
      { sold: 1 },
      ['state.day.revenue'],
    ],
  ])('%s by an old member', async (_, close, day, missing) => {
    const both = { close, get: (state: Day) => state.day }
    const cluster = await testCluster({ version: 1, initial: { day: { sold: 1 } }, commands: both })
    await cluster.deploy({ version: 2, initial: { day: { sold: 1, revenue: 0 } }, commands: both }, { members: [1] })
    await Promise.all([cluster.commandsWith({ member: 2 }).close(), cluster.commandsWith({ member: 2 }).get()])
    expect([await cluster.read(whole, { member: 1 }), await cluster.commandsWith({ member: 1 }).get()]).toEqual([{ day }, day])
    expect(cluster.status(1).missingFields).toEqual(missing)
  })
})

describe('members with different programs', () => {
  type Price = { price: number }
  const euros = { initial: { price: 20 }, commands: { set: (state: Price, price: number) => (state.price = price) } }
  const cents = { ...euros, migrations: { toCents: (state: Price) => (state.price *= 100) } }

  it.each([false, true])('an outdated member says so once (refuseWhenOutdated: %s)', async (refuseWhenOutdated) => {
    const cluster = await (await testCluster({ ...euros, refuseWhenOutdated })).deploy(cents, { members: [1] })
    const codeOf = ({ code }: { code: string }) => code
    const results = [
      await cluster.read(({ price }) => price, { member: 2 }).catch(codeOf),
      await cluster.commandsWith({ member: 2 }).set(25).catch(codeOf),
    ]
    await cluster.converge()
    expect(results).toEqual(refuseWhenOutdated ? ['FEATURE_UNAVAILABLE', 'FEATURE_UNAVAILABLE'] : [2000, 25])
    expect(cluster.members.map((id) => cluster.status(id).outdated)).toEqual([false, true, true])
    expect(cluster.warnings).toEqual(Array(2).fill(expect.stringContaining('this member is outdated')))
  })

  it.each([
    [1, 2],
    [undefined, undefined],
  ])("a call runs with its own member's helpers, from version %s to %s", async (earlier, version) => {
    const release = (fee: number) => ({ initial: {}, commands: { charge: () => 100 + fee } })
    const cluster = await testCluster({ ...release(1), version: earlier })
    const member = ((await cluster.leader()) % 3) + 1
    await cluster.deploy({ ...release(2), version }, { members: [member] })
    const charged = { onNewMember: await cluster.commandsWith({ member }).charge(), onOldLeader: await cluster.commands.charge() }
    expect(charged).toEqual({ onNewMember: 102, onOldLeader: 101 })
  })
})

it('an object that inherits from the state gets its own properties', async () => {
  const cluster = await testCluster({
    size: 1,
    initial: { defaults: { retries: 3 } },
    commands: { merge: (state) => Object.assign(Object.create(state.defaults) as object, { retries: 9 }).retries },
  })
  expect([await cluster.commands.merge(), await cluster.read(whole)]).toEqual([9, { defaults: { retries: 3 } }])
})
