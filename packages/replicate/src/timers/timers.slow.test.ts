import { expect, it, onTestFinished } from 'vitest'
import { testHost } from '../hosted/test-host.js'
import { HOLD_MS, type Seats, seats } from '../seats.test-support.js'
import { simulate } from '../simulation/simulate.js'
import { testCluster } from '../test-cluster.js'
import { timers } from './timers.js'

async function tenantWith<More extends Record<string, (state: Seats, ...args: never[]) => unknown>>(more: More) {
  const host = await testHost({ ...seats, commands: { ...seats.commands, ...more }, now: 0 })
  onTestFinished(() => host.close())
  await host.create('acme')
  return { host, acme: host.tenant('acme') }
}

it('runs each timer once, at its time and never before', async () => {
  const { host, acme } = await tenantWith({})
  await acme.commands.hold('late', 'ann', 2 * HOLD_MS)
  await acme.commands.hold('early', 'bob')
  await host.advance(HOLD_MS - 1)
  expect(await acme.queries.lapsed()).toEqual([])
  await host.advance(10 * HOLD_MS)
  expect(await acme.queries.lapsed()).toEqual([
    ['early', HOLD_MS],
    ['late', 2 * HOLD_MS],
  ])
  expect({ timers: await acme.timers(), warnings: host.warnings }).toEqual({ timers: [], warnings: [] })
})

it('runs the pending calls of a new tenant before a test host skips ahead', async () => {
  const { host, acme } = await tenantWith({})
  await Promise.all([acme.commands.hold('A1', 'ann'), host.advance(10 * HOLD_MS)])
  expect(await acme.queries.lapsed()).toEqual([['A1', HOLD_MS]])
})

it('gives the commands of a test cluster whole milliseconds, as Date.now() does', async () => {
  const cluster = await testCluster(seats)
  const dueMs = await cluster.commands.hold('A1', 'ann', 1000)
  await cluster.advance(2000)
  const lapsedMs = (await cluster.queries.lapsed())[0]?.[1] ?? Number.NaN
  expect({ dueMs, lapsedMs }).toEqual({ dueMs: Math.floor(dueMs), lapsedMs: Math.floor(lapsedMs) })
  expect(lapsedMs).toBeGreaterThanOrEqual(dueMs)
})

it('runs a timer whose time has a fraction in the next whole millisecond', async () => {
  const { host, acme } = await tenantWith({})
  await acme.commands.hold('A1', 'ann', 10.5)
  await host.advance(20)
  expect(await acme.queries.lapsed()).toEqual([['A1', 11]])
})

it('replaces and cancels a timer by its key, and drops the changes of a command that throws', async () => {
  const { host, acme } = await tenantWith({})
  await Promise.all(['replaced', 'cancelled', 'kept'].map((seat) => acme.commands.hold(seat, 'ann')))
  await acme.commands.hold('replaced', 'ann', 3 * HOLD_MS)
  await acme.commands.buy('cancelled')
  await expect(acme.commands.hold('kept', 'bob', 1)).rejects.toMatchObject({ code: 'TAKEN' })
  expect(await acme.timers()).toEqual([
    { key: 'kept', at: new Date(HOLD_MS), command: 'lapse', args: ['kept'], failure: null },
    { key: 'replaced', at: new Date(3 * HOLD_MS), command: 'lapse', args: ['replaced'], failure: null },
  ])
  await host.advance(HOLD_MS)
  expect(await acme.queries.held()).toEqual(['replaced', 'cancelled'])
})

it('lets a timer set itself again, and cancel another that is due at the same time', async () => {
  function tick(state: Seats, left: number): void {
    state.lapsed.push(['tick', timers.now()])
    timers.cancel('victim')
    if (left > 0) timers.set('tick', timers.now() + 1000, tick, left - 1)
  }
  const { host, acme } = await tenantWith({ tick, begin: () => timers.set('tick', 1000, tick, 2) })
  await acme.commands.begin()
  await acme.commands.hold('victim', 'ann', 1000)
  await host.advance(HOLD_MS)
  expect(await acme.queries.lapsed()).toEqual([1000, 2000, 3000].map((atMs) => ['tick', atMs]))
})

it('retries a timer that throws with a backoff, shows it, and runs the others meanwhile', async () => {
  const { host, acme } = await tenantWith({})
  await acme.commands.setBroken(true)
  await acme.commands.hold('broken', 'ann', 1000)
  await acme.commands.hold('sound', 'ann', 1000)
  await host.advance(4000)
  expect(await acme.queries.held()).toEqual(['broken'])
  const [failing] = await acme.timers({ failing: true })
  expect(failing?.failure).toEqual({ attempts: 3, message: 'the seat is broken', retryAt: new Date(8000) })
  expect(host.warnings[0]).toMatch(/a timer's command failed.*"group":"acme".*"key":"broken"/)
  await acme.commands.setBroken(false)
  await host.advance(4000)
  expect({ held: await acme.queries.held(), timers: await acme.timers() }).toEqual({ held: [], timers: [] })
})

it('copies a time and arguments that are parts of the state', async () => {
  const note = (state: Seats, lapsed: Seats['lapsed']): void => void state.holders.set('note', JSON.stringify(lapsed))
  const plan = (state: Seats & { at?: Date }): void => {
    state.at = new Date(5)
    state.lapsed.push(['before', 1])
    timers.set('note', state.at, note, state.lapsed)
    state.lapsed.push(['after', 2])
  }
  const { host, acme } = await tenantWith({ note, plan })
  await acme.commands.plan()
  await host.advance(5)
  expect(await acme.queries.holder('note')).toBe('[["before",1]]')
})

it.each([
  ['a function that is no command', () => timers.set('key', 1, () => undefined), /one of the program's commands/],
  ['a time that is not a number', () => timers.set('key', Number.NaN, seats.commands.buy, ''), /a Date, or a Unix time/],
  ['an empty key', () => timers.cancel(''), /a string of 1 to 256 characters/],
  ['arguments over the limit', () => timers.set('key', 1, seats.commands.buy, 'x'.repeat(2 ** 20)), /exceed limits.maxCommandBytes/],
])('refuses %s', async (_, wrong, message) => {
  const { acme } = await tenantWith({ wrong })
  await expect(acme.commands.wrong()).rejects.toThrow(message)
})

it('refuses a call outside a command', () => {
  expect(() => timers.cancel('key')).toThrow(/only while a command or a migration runs/)
})

it('runs a timer once after a failover, and after all members were down past its time', async () => {
  const cluster = await testCluster({ ...seats, snapshots: { maxLogBytes: 1, trailingEntries: 0 } })
  const firstMs = await cluster.commands.hold('first', 'ann', 5000)
  await cluster.commands.hold('second', 'ann', 20_000)
  cluster.crash(await cluster.leader())
  await cluster.advance(6000)
  const lapsed = await cluster.queries.lapsed()
  expect(lapsed.map(([seat, atMs]) => ({ seat, isEarly: atMs < firstMs }))).toEqual([{ seat: 'first', isEarly: false }])
  for (const member of cluster.members) cluster.crash(member)
  await cluster.advance(30_000)
  for (const member of cluster.members) cluster.restart(member)
  await cluster.advance(3000)
  expect((await cluster.queries.lapsed()).map(([seat]) => seat)).toEqual(['first', 'second'])
})

it('has a member with the new program run the timers while the leader is outdated, including one that a migration has set', async () => {
  const cluster = await testCluster(seats)
  await cluster.commands.hold('old', 'ann', 8000)
  const leader = await cluster.leader()
  const follower = cluster.members.find((member) => member !== leader) ?? 0
  const migrations = { addTimer: () => timers.set('new', timers.now() + 9000, seats.commands.lapse, 'new') }
  await cluster.deploy({ ...seats, migrations }, { members: [follower] })
  await cluster.advance(10_000)
  const lapsed = await cluster.queriesWith({ member: follower }).lapsed()
  expect({ seats: lapsed.map(([seat]) => seat), leader: await cluster.leader() }).toEqual({ seats: ['old', 'new'], leader })
})

it('refuses timers while a member is held at the previous cluster version, and raises the version with the first one', async () => {
  const cluster = await testCluster({ ...seats, maxClusterVersion: 8 })
  await cluster.deploy(seats, { members: cluster.members.slice(1) })
  await expect(cluster.commands.hold('A1', 'ann')).rejects.toThrow(/timers need cluster version 9/)
  await cluster.deploy(seats)
  expect(cluster.status(await cluster.leader()).clusterVersion).toBe(6)
  await cluster.commands.hold('A1', 'ann')
  expect(cluster.status(await cluster.leader()).clusterVersion).toBe(9)
})

it('postpones a timer that ends every process that runs it, and runs the others', async () => {
  const programOf = (member: number) => {
    const exit = (): void => simulation.processes.exit(member)
    const plan = (): void => timers.set('exit', timers.now() + 500, exit)
    return { ...seats, commands: { ...seats.commands, exit, plan } }
  }
  const simulation = await simulate<Seats>(programOf)
  const { cluster, processes, call, restart, states } = simulation
  await call(1, 'hold', 'before', 'ann', 450)
  await call(1, 'plan')
  await call(1, 'hold', 'after', 'ann', 550)
  let exits = 0
  for (let step = 0; step < 100; step++) {
    await cluster.advance(200)
    exits += processes.frozen.length
    for (const member of processes.frozen.splice(0)) await restart(member)
  }
  const [state] = await states()
  expect(exits).toBeOneOf([3, 4])
  expect(state?.lapsed.map(([seat]) => seat)).toEqual(['before', 'after'])
  expect(simulation.errors.join()).toMatch(/"key":"exit".*may have ended the processes/)
})

it('runs the other timers while one keeps setting itself for a time in the past', async () => {
  function again(state: Seats): void {
    if (state.lapsed.length === 0) timers.set('again', 0, again)
  }
  const cluster = await testCluster({ ...seats, commands: { ...seats.commands, again } })
  await cluster.commands.hold('A1', 'ann', 300)
  await cluster.commands.again()
  await cluster.advance(1000)
  expect(await cluster.queries.held()).toEqual([])
})

it('keeps the order of timers that have one time, and fails none, when they are overdue after a restart', async () => {
  const plan = (): void => ['first', 'second', 'third'].forEach((seat) => timers.set(seat, timers.now() + 500, seats.commands.lapse, seat))
  const cluster = await testCluster({ ...seats, commands: { ...seats.commands, plan }, size: 1 })
  await cluster.commands.plan()
  cluster.crash(1)
  await cluster.advance(1000)
  cluster.restart(1)
  await cluster.advance(1000)
  const lapsed = (await cluster.queries.lapsed()).map(([seat]) => seat)
  expect({ lapsed, warnings: cluster.warnings }).toEqual({ lapsed: ['first', 'second', 'third'], warnings: [] })
})
