/** The three rules for a state that evolves: new fields are added, the rest is a migration, and no command computes without one. */
import { randomUUID } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { testCluster } from './test-cluster.js'

const commands = { nothing: () => undefined }
const whole = <State>(state: State): State => state

describe.each([
  [undefined, undefined],
  [1, 2],
  [412, 419],
  ['9fceb02', '1a410ef'],
])('from version %j to %j', (earlier, version) => {
  interface Shop {
    users: Record<string, unknown>[]
    index: Map<unknown, unknown>
    stock: Record<string, number>
    role: string
    vat: number
  }
  const stored = { users: [{ spent: 5 }], index: new Map(), stock: { a: 1 } }
  const initial: Shop = { users: [], index: new Map(), stock: { a: 1, b: 1 }, role: 'member', vat: 19 }
  const open = () => testCluster({ size: 1, version: earlier, initial: stored, commands })
  const deploy = async (change: (state: Shop) => unknown) => (await open()).deploy({ version, initial, commands, migrations: { change } })
  const everyUser = (set: (state: Shop) => object) => (state: Shop) => state.users.forEach((user) => Object.assign(user, set(state)))

  it('a migration that stores a new field fails, and changes nothing', async () => {
    const cluster = await open()
    const mistakes: ((state: Shop) => unknown)[] = [
      everyUser((state) => ({ role: state.role })),
      everyUser((state) => ({ roles: [state.role] })),
      everyUser((state) => ({ [state.role]: true })),
      (state) => state.index.set(state.role, 1),
      (state) => state.index.set(randomUUID(), { role: state.role }),
      (state) => [state.users.push({ role: state.role }), (state.role = 'member')],
      (state) => [state.vat !== undefined && state.vat.toFixed(), state.users.push({ role: state.role })],
    ]
    for (const roles of mistakes) {
      const deployed = cluster.deploy({ version, initial, commands, migrations: { first: () => undefined, roles } })
      await expect(deployed).rejects.toThrow(/^migration "roles" failed: it would store .*; it read state\.role,/)
    }
    await cluster.deploy({ version: earlier, initial: stored, commands })
    expect(await cluster.read(whole)).toEqual(stored)
  })

  it('a migration fails if it stores a property of a new object', async () => {
    const roles = (state: Shop & { defaults?: { role: string } }) => state.users.push({ role: state.defaults?.role })
    const next = { version, initial: { ...initial, defaults: { role: 'member' } }, commands, migrations: { roles } }
    await expect((await open()).deploy(next)).rejects.toThrow('it read state.defaults,')
  })

  it('a migration may give a new field a default, draw random values and copy optional data', async () => {
    const cluster = await deploy(everyUser((state) => ({ vat: state.vat ?? 19, id: randomUUID(), name: state.users[0]?.['nickname'] })))
    const users = [{ spent: 5, vat: 19, id: expect.any(String), name: undefined }]
    expect([await cluster.read(whole), cluster.warnings]).toEqual([{ ...initial, users }, []])
  })

  it('a migration fails if it copies a field that only a skipped release has had', async () => {
    const deployed = deploy(everyUser((state) => ({ plan: Reflect.get(state, 'defaultPlan') as unknown })))
    await expect(deployed).rejects.toThrow('it would store undefined in state.users.0.plan; it read state.defaultPlan,')
  })

  it.each<[string, (state: Shop) => object]>([
    ['state.vat', (state) => ({ isSmall: state.vat > 5 })],
    ['state.stock.b', (state) => ({ kinds: Object.keys(state.stock).length })],
  ])('a migration fails if its result depends on the new field %s', async (field, set) => {
    await expect(deploy(everyUser(set))).rejects.toThrow(`migration "change" failed: its result depends on ${field},`)
  })
})

describe('a store that skips the release that added a field', () => {
  interface Loans {
    limit: number
    loans: { amount: number; isLarge?: boolean }[]
  }
  const markLarge = (state: Loans): void => state.loans.forEach((loan) => (loan.isLarge = loan.amount > state.limit))
  const latest = { initial: { limit: 5, loans: [] }, commands }

  it.each([
    ['added', { loans: [{ amount: 9 }] }],
    ['withheld', { loans: [{ amount: 9 }], abandoned: '' }],
  ])('refuses a migration that reads it, until the migration sets it first (the field would be %s)', async (_, initial) => {
    const cluster = await testCluster({ size: 1, initial, commands })
    await expect(cluster.deploy<Loans, typeof commands>({ ...latest, migrations: { markLarge } })).rejects.toMatchObject({
      code: 'STATE_MACHINE_FAILED',
      message: 'migration "markLarge" failed: its result depends on state.limit, which the state lacks',
      hint: expect.stringContaining('Set the field in the migration first'),
    })
    expect(await (await cluster.deploy({ initial, commands })).read(whole)).toEqual(initial)
    const withDefault = (state: Loans): void => markLarge(Object.assign(state, { limit: state.limit ?? 5 }))
    const mended = await cluster.deploy<Loans, typeof commands>({ ...latest, migrations: { markLarge: withDefault } })
    expect(await mended.read(({ loans }) => loans)).toEqual([{ amount: 9, isLarge: true }])
  })
})

describe('a withheld field', () => {
  interface Counted {
    stats: { sold: number; refunds: number; log: string[] }
    total: number
  }
  async function replaceCounter(change: (state: Counted) => unknown, size = 1) {
    const cluster = await testCluster({ size, initial: { stats: { sold: 0, views: 0, seen: [] }, total: 0 }, commands })
    const next = {
      initial: { stats: { sold: 0, refunds: 0, log: [] }, total: 0 },
      commands: { change, sell: (state: Counted) => ++state.stats.sold },
    }
    await expect(cluster.deploy<Counted, typeof next.commands>(next)).rejects.toThrow('state.stats.refunds was not added')
    return { next, cluster: cluster as unknown as Awaited<ReturnType<typeof cluster.deploy<Counted, typeof next.commands>>> }
  }

  it('fails the commands that compute with it, on any member, until a migration sets it', async () => {
    const { cluster, next } = await replaceCounter((state) => ++state.total && (state.stats.refunds += 1), 3)
    for (const member of cluster.members)
      await expect(cluster.commandsWith({ member }).change()).rejects.toMatchObject({
        code: 'FEATURE_UNAVAILABLE',
        message: 'cannot run command "change": state.stats.refunds was not added from initial',
        hint: expect.stringContaining('state.stats.refunds ??= '),
      })
    expect([await cluster.commands.sell(), cluster.status(1).missingFields]).toEqual([1, ['state.stats.refunds', 'state.stats.log']])
    await cluster.deploy({ ...next, migrations: { refunds: ({ stats }) => [(stats.refunds ??= 0), (stats.log ??= [])] } })
    expect([await cluster.commands.change(), await cluster.read(({ total }) => total), cluster.status(1).missingFields]).toEqual([1, 1, []])
  })

  it.each<(state: Counted) => unknown>([
    (state) => state.stats.refunds < 5,
    (state) => state.stats.log.push('a'),
    (state) => ++(state.stats = { ...state.stats }).refunds,
    (state) => [(state.total += state.stats.refunds), (state.stats.refunds = 0)],
    (state) => `${randomUUID()} ${state.stats.refunds}`,
  ])('fails a command whose outcome depends on it (%#)', async (change) => {
    const { cluster } = await replaceCounter(change)
    await expect(cluster.commands.change()).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
    expect(await cluster.read(whole)).toEqual({ stats: { sold: 0, views: 0, seen: [] }, total: 0 })
  })

  it.each<[(state: Counted) => unknown, unknown]>([
    [({ stats }) => (stats.refunds = (stats.refunds ?? 0) + 1), 1],
    [(state) => [(state.stats.log ??= []).push(randomUUID()), (state.total = Math.random())][0], 1],
    [({ stats }) => ++Object.assign(stats, { refunds: 7 }).refunds, 8],
    [({ stats }) => Object.keys({ ...stats }).length, 3],
    [({ stats }) => Object.hasOwn(stats, 'refunds') || Object.assign(stats, { refunds: 4 }).refunds, 4],
  ])('lets a command run that supplies the default, sets it or does not name it (%#)', async (change, result) => {
    expect(await (await replaceCounter(change)).cluster.commands.change()).toBe(result)
  })

  it('may be deleted once a command has set it', async () => {
    let calls = 0
    const { cluster } = await replaceCounter(({ stats }) =>
      [() => (stats.refunds = 1), () => Reflect.deleteProperty(stats, 'refunds'), () => stats.refunds][calls++]?.(),
    )
    for (const result of [1, true, undefined]) expect(await cluster.commands.change()).toBe(result)
    expect(cluster.status(1).missingFields).toEqual(['state.stats.log'])
  })

  it('stays withheld when a migration moves its object, and may be deleted once it has been set', async () => {
    const { cluster } = await replaceCounter(() => undefined)
    const both = {
      drop: (state: { sales: { refunds?: number } }) => delete state.sales.refunds,
      get: (state: { sales: { refunds?: number } }) => state.sales.refunds,
    }
    const move = (state: Record<string, unknown>) => (state['sales'] = state['stats']) && delete state['stats']
    const next = { initial: { sales: { sold: 0, refunds: 0 } }, commands: both }
    await expect(cluster.deploy({ ...next, migrations: { move } })).rejects.toThrow('state.sales.refunds was not added')
    const mended = await cluster.deploy({ ...next, migrations: { move, set: (state) => (state.sales.refunds = 0) } })
    expect([await mended.commands.drop(), await mended.commands.get(), mended.status(1).missingFields]).toEqual([true, undefined, []])
  })
})

describe('a field that has changed its type', () => {
  type Loose = Record<string, unknown>
  const both = { get: (state: Loose) => state['value'], set: (state: Loose, value: unknown) => void (state['value'] = value) }
  const release = (initial: Loose) => ({ initial: { n: 0, ...initial }, commands: both })

  it.each([
    [{}, new Map(), 'an Object in the state, but a Map'],
    [5, { amount: 5 }, 'a Number in the state, but an Object'],
  ])('from %o to %o fails commands, also after a restart and a rollback, until a migration converts it', async (before, value, text) => {
    const cluster = await testCluster({ size: 1, ...release({ value: before }) })
    for (const rollsBack of [false, true, false]) {
      await expect(cluster.deploy(release({ value }))).rejects.toThrow(`state.value is ${text} in initial`)
      await expect(cluster.commands.get()).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE', hint: expect.stringContaining('converts') })
      expect([cluster.status(1).missingFields, cluster.warnings.at(-1)]).toEqual([['state.value'], expect.stringContaining(text)])
      if (rollsBack) expect(await (await cluster.deploy(release({ value: before }))).commands.get()).toEqual(before)
    }
    await cluster.deploy({ ...release({ value }), migrations: { convert: (state) => both.set(state, value) } })
    expect(await cluster.commands.get()).toEqual(value)
  })

  it('is noticed if the field has been away, and so is a field that its migration leaves out', async () => {
    const cluster = await (await testCluster({ size: 1, ...release({ value: 5 }) })).deploy(release({}))
    const next = release({ value: { amount: 5, currency: 'EUR' } })
    await expect(cluster.deploy(next)).rejects.toThrow('state.value is a Number')
    const migrations = { convert: (state: Loose) => both.set(state, { amount: state['value'] }) }
    await expect(cluster.deploy({ ...next, migrations })).rejects.toThrow('state.value.currency was not added')
  })

  it.each([
    [null, null, ''],
    ['', '', null],
    [0, 'set by a command', 0],
    [0, 'set by a command', ''],
  ])('is not assumed for the default %j, the value %j and the next default %j', async (before, value, after) => {
    const cluster = await testCluster({ size: 1, ...release({ value: before }) })
    await cluster.commands.set(value)
    expect([await (await cluster.deploy(release({ value: after }))).commands.get(), cluster.warnings]).toEqual([value, []])
  })

  it('is not assumed for old code if commands had stored the new type already', async () => {
    const cluster = await testCluster({ size: 1, ...release({ value: false }) })
    await cluster.commands.set('bob')
    for (const value of ['', false, '']) expect(await (await cluster.deploy(release({ value }))).commands.get()).toBe('bob')
  })

  it('may keep a value of the old type that a migration has looked at', async () => {
    const migrations = { zero: (state: Loose) => state['value'] === 0 && both.set(state, 'unlimited') }
    const cluster = await testCluster({ size: 1, from: release({ value: 10 }), ...release({ value: 'unlimited' }), migrations })
    expect(await cluster.commands.get()).toBe(10)
  })

  it('by a compatible migration does not stop the old code', async () => {
    const cluster = await testCluster(release({ value: 5 }))
    const migrations = { text: { run: (state: Loose) => both.set(state, String(state['value'])), compatible: true } }
    await cluster.deploy({ ...release({ value: '' }), migrations }, { members: [1] })
    expect([await cluster.commandsWith({ member: 2 }).get(), cluster.warnings]).toEqual(['5', []])
  })
})

it('a field that a compatible migration has removed is new to later releases, and not to earlier ones', async () => {
  const both = { use: (state: { n: number; promo?: number }) => state.promo !== undefined && ++state.promo }
  const [first, migrations] = [
    { initial: { n: 0, promo: 5 }, commands: both },
    { drop: { run: (state: { promo?: number }) => delete state.promo, compatible: true } },
  ]
  const cluster = await testCluster({ size: 1, from: first, initial: { n: 0 }, commands: both, migrations })
  expect(await (await cluster.deploy(first)).commands.use()).toBe(false)
  for (const count of [1, 2])
    expect(await (await cluster.deploy({ initial: { n: 0, promo: 0 }, commands: both, migrations })).commands.use()).toBe(count)
  expect(cluster.warnings).toEqual([])
})

describe('a saved state in from', () => {
  it('gets new fields, keeps its deletions, and may exceed the size of a command', async () => {
    const initial = { stock: { tea: 1 }, logins: { setup: 'secret' }, text: '' }
    const state = { stock: { tea: 1, cake: 2 }, logins: {}, text: 'x'.repeat(2e6) }
    const cluster = await testCluster({
      from: { initial, commands, state },
      initial: { ...initial, stock: { tea: 1, coffee: 3 } },
      commands,
    })
    expect(await cluster.read(whole)).toEqual({ ...state, stock: { tea: 1, cake: 2, coffee: 3 } })
    expect([cluster.warnings, Object.keys(cluster.commands)]).toEqual([[], ['nothing']])
  })

  it.each([
    [[1], [2, 3]],
    [new Map([[1, 1]]), new Map([[2, { n: 2 }]])],
    [new Set([1]), new Set([2])],
  ])('replaces %o', async (initial, state) => {
    const program = { initial, commands }
    expect(await (await testCluster({ size: 1, ...program, from: { ...program, state } })).read(whole)).toEqual(state)
  })

  it('must have the type of initial', async () => {
    await expect(testCluster({ initial: {}, commands, from: { initial: {}, commands, state: [] } })).rejects.toMatchObject({
      code: 'CONFIG',
    })
  })
})
