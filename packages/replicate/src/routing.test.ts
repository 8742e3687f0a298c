import { describe, expect, it } from 'vitest'
import { backupWithoutSchema, simulate } from './simulation/simulate.js'
import type { Commands, Definition } from './program.js'

type State = { balance: number }
type Release = Definition<State, Commands<State>>

const DOLLARS: Release = {
  version: 1,
  initial: { balance: 0 },
  commands: { deposit: (state, dollars: number) => (state.balance += dollars) },
}
const EDITED: Release = { ...DOLLARS, version: 2, commands: { deposit: (state, dollars: number) => (state.balance += dollars * 100) } }
const TOLERANT: Release = { ...DOLLARS, refuseWhenOutdated: false }
const toCents = (state: State) => (state.balance *= 100)
const CENTS: Release = { ...EDITED, migrations: { toCents } }

async function bank(oldest: Release = DOLLARS) {
  const releases = new Map<number, Release>()
  const simulation = await simulate<State>((member) => releases.get(member) ?? oldest, { snapshots: { maxLogBytes: 300 } })
  const leader = await simulation.cluster.leader()
  const [first = 0, second = 0] = simulation.cluster.members.filter((member) => member !== leader)
  await simulation.call(leader, 'deposit', 10)
  const deploy = (member: number, release: Release) => releases.set(member, release) && simulation.restart(member)
  return { ...simulation, leader, first, second, deploy, deposit: (member: number) => simulation.call(member, 'deposit', 5) }
}

describe('during a deploy', () => {
  it('a member that lacks a migration refuses its calls and reads, and serves again once it is deployed', async () => {
    const { cluster, instance, leader, first, second, deploy, deposit, states } = await bank()
    await deploy(first, CENTS)
    const refusal = { code: 'FEATURE_UNAVAILABLE', message: expect.stringContaining('migration "toCents"') }
    for (const member of [leader, second]) {
      await expect(deposit(member)).rejects.toMatchObject(refusal)
      const read = cluster.call({ member }, 'UNAVAILABLE', (_replica, call) => instance(member).read((state: State) => state.balance, call))
      await expect(read).rejects.toMatchObject(refusal)
    }
    expect(await deposit(first)).toBe(1500)
    await deploy(second, CENTS)
    expect(await deposit(second)).toBe(2000)
    expect(await states()).toEqual(Array(3).fill({ balance: 2000 }))
  })

  it('with refuseWhenOutdated: false, members that have the new migration run the calls of the others', async () => {
    const { leader, first, second, deploy, deposit, errors } = await bank(TOLERANT)
    const balances = []
    for (const member of [first, second, leader]) {
      await deploy(member, CENTS)
      for (const caller of [member, leader, second]) balances.push(await deposit(caller))
    }
    expect([balances, errors]).toEqual([
      [1500, 2000, 2500, 3000, 3500, 4000, 4500, 5000, 5500],
      Array(2).fill(expect.stringContaining('is outdated')),
    ])
  })

  it('during a deploy, an edited command runs with the code of the member that it was called on', async () => {
    const { leader, first, second, deploy, deposit } = await bank()
    await deploy(first, EDITED)
    expect([await deposit(first), await deposit(second), await deposit(leader)]).toEqual([510, 515, 520])
  })

  it('during a deploy, calls wait while no member that has the new migration is running', async () => {
    const { cluster, leader, first, deploy, deposit } = await bank(TOLERANT)
    await deploy(first, CENTS)
    cluster.crash(first)
    await expect(deposit(leader)).rejects.toMatchObject({ code: 'DEADLINE', message: expect.stringContaining('migration "toCents"') })
    const waiting = deposit(leader)
    cluster.restart(first)
    expect(await waiting).toBe(1500)
  })
})

describe('a rollback', () => {
  it('after a rollback to code that lacks an applied migration, calls fail and name it until it is deployed again', async () => {
    const { cluster, deploy, deposit, errors } = await bank()
    for (const release of [CENTS, DOLLARS]) for (const member of cluster.members) await deploy(member, release)
    const named = expect.stringContaining('migration "toCents", which this program lacks')
    for (const member of cluster.members)
      await expect(deposit(member)).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE', message: named })
    // Two members were outdated during the deploy, and all three are after the rollback.
    expect(errors).toEqual(Array(5).fill(named))
    await deploy(2, { ...DOLLARS, migrations: { toCents, toDollars: (state) => (state.balance /= 100) } })
    expect(await deposit(2)).toBe(15)
  })

  it('commands keep working after a rollback past a compatible migration', async () => {
    const { cluster, deploy, deposit, errors } = await bank()
    const bonus = { ...DOLLARS, migrations: { bonus: { run: (state: State) => state.balance++, compatible: true } } }
    for (const release of [bonus, DOLLARS]) for (const member of cluster.members) await deploy(member, release)
    expect([await deposit(1), errors]).toEqual([16, []])
  })

  it.each([
    { migratedBy: '0.3.0', outcome: 5 },
    { migratedBy: 'this release', outcome: 'FEATURE_UNAVAILABLE' },
  ])('a program may drop only a migration from before cluster version 4 (run by $migratedBy)', async ({ migratedBy, outcome }) => {
    let release: Release = CENTS
    const backup = migratedBy === '0.3.0' ? await backupWithoutSchema({ ...CENTS.initial }, ['toCents']) : []
    const { restart, call } = await simulate<State>(() => release, { size: 1, backup })
    release = DOLLARS
    await restart(1)
    expect(await call(1, 'deposit', 5).catch(({ code }: { code: string }) => code)).toBe(outcome)
  })
})
