/** Deploys, rollbacks, crashes, commands that hang, and a restore from a backup, all under load. */
import { BalsaError, SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { simulate } from './cluster.test-support.js'
import type { Commands, Definition } from './program.js'
import { collect } from './state/slices.js'

/** Each call records the releases of its caller and its runner, and the oldest release that understood the state. */
type State = { calls: [id: number, caller: number, runner: number, needed: number][]; needed: number } & Record<string, unknown>
type Simulation = Awaited<ReturnType<typeof simulate<State>>>

const RELEASES = 6
const ascending = (a: number, b: number) => a - b
const lengthOf = ({ calls }: State) => calls.length

/** Every release adds a field and a migration. The odd ones are compatible. */
function programOf(release: number, hang: () => void): Definition<State, Commands<State>> {
  const all = Array.from({ length: release }, (_, at) => at + 1)
  const migrationOf = (each: number) =>
    each % 2 === 1 ? { run: () => undefined, compatible: true } : (state: State) => (state.needed = each)
  const record = (state: State, id: number, caller: number) => {
    const hasField = caller === 0 || `field${caller}` in state
    return hasField ? state.calls.push([id, caller, release, state.needed]) : -1
  }
  return {
    initial: { calls: [], needed: 0, deleted: true, ...Object.fromEntries(all.map((each) => [`field${each}`, each])) },
    migrations: Object.fromEntries(all.map((each) => [`migration${each}`, migrationOf(each)])),
    commands: { record, hang, drop: (state) => delete state['deleted'] },
  }
}

class Scenario {
  readonly violations: string[] = []
  readonly acknowledged: number[] = []
  readonly #random: SeededRandom
  readonly #releases = new Map<number, number>()
  /** The most calls that each member has shown. */
  readonly #shown = new Map<number, number>()
  #simulation!: Simulation
  #nextId = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
  }

  async open(seed: number, backup?: readonly Uint8Array[]): Promise<Simulation> {
    const programAt = (member: number) => programOf(this.#releases.get(member) ?? 0, () => this.#simulation.processes.hang(member))
    const faults = { network: { lossRate: 0.01, tailMs: 10 }, snapshots: { maxLogBytes: 3000, trailingEntries: 0 } }
    this.#shown.clear()
    return (this.#simulation = await simulate<State>(programAt, { seed, ...faults, ...(backup && { backup }) }))
  }

  /** Member by member, in any order. A compatible release is sometimes rolled back on the way. */
  async deploy(release: number): Promise<void> {
    const { members } = this.#simulation.cluster
    const offset = this.#random.int(members.length)
    for (const at of members.keys()) {
      const member = ((at + offset) % members.length) + 1
      for (const next of release % 2 === 1 && this.#random.int(4) === 0 ? [release, release - 1, release] : [release]) {
        this.#releases.set(member, next)
        await this.restart([member])
        await this.load()
      }
    }
  }

  /** The first member is asked for its state while the others are still down. */
  async restart([first = 1, ...others]: readonly number[]): Promise<void> {
    const { cluster, instance, ready } = this.#simulation
    const before = [first, ...others].map(instance)
    for (const member of [first, ...others]) cluster.crash(member)
    cluster.restart(first)
    await cluster.until(() => instance(first) !== undefined && !before.includes(instance(first)))
    instance(first).subscriptions.add(lengthOf, this.#check(first, 'subscribe'))
    this.#look(first)
    await cluster.advance(others.length * 1500)
    for (const member of others) cluster.restart(member)
    await ready()
  }

  async load(): Promise<void> {
    const { cluster, instance } = this.#simulation
    const calls = []
    for (let left = 8; left > 0; left--) {
      const [member, id] = [1 + this.#random.int(cluster.members.length), ++this.#nextId]
      const check = this.#check(member, 'a result')
      const call = instance(member).call('record', [id, this.#releases.get(member) ?? 0], { timeoutMs: 20_000 })
      const succeeded = (length: unknown) => [this.acknowledged.push(id), check(length as number)]
      calls.push(call.then(succeeded, (error: unknown) => this.violations.push(`call ${id} failed: ${String(error)}`)))
      this.#look(member)
      await cluster.advance(this.#random.int(10))
    }
    await this.#settle(Promise.all(calls))
  }

  async hang(): Promise<void> {
    const { cluster, instance, follower, processes } = this.#simulation
    const call = instance(await follower()).call('hang', [], { timeoutMs: 4000 })
    await this.#settle(call.catch(() => undefined))
    await cluster.advance(500)
    const harmed = processes.harmed.splice(0)
    if (harmed.length > 1) this.violations.push(`one call hung members ${harmed.join()}`)
    if (harmed.length > 0) await this.restart(harmed)
  }

  /** Crashes all members, and takes the backup from one that starts alone. */
  async salvage(): Promise<Uint8Array[]> {
    const { cluster, instance } = this.#simulation
    const member = await cluster.leader()
    await cluster.converge()
    await cluster.advance(100)
    for (const each of cluster.members) cluster.crash(each)
    const before = instance(member)
    cluster.restart(member)
    await cluster.until(() => instance(member) !== undefined && instance(member) !== before)
    return this.#settle(
      instance(member)
        .backup({ consistency: 'stale' }, true)
        .then(({ state }) => collect(state)),
    )
  }

  async #settle<Value>(work: Promise<Value>): Promise<Value> {
    let isDone = false
    void work.catch(() => undefined).then(() => (isDone = true))
    await this.#simulation.cluster.until(() => isDone)
    return work
  }

  #look(member: number): void {
    const check = this.#check(member, 'a stale read')
    const refused = (error: unknown) => error instanceof BalsaError || this.violations.push(String(error))
    const read = this.#simulation.instance(member).read(lengthOf, { consistency: 'stale', timeoutMs: 5000 })
    read.then((length) => check(length as number), refused)
  }

  /** Returns a function for the lengths that the member shows from now on. */
  #check(member: number, route: string): (...lengths: number[]) => void {
    const floor = this.#shown.get(member) ?? 0
    return (...lengths) => {
      if (Math.min(...lengths) < floor) this.violations.push(`${route} of member ${member} showed ${lengths.join()} after ${floor}`)
      this.#shown.set(member, Math.max(this.#shown.get(member) ?? 0, ...lengths))
    }
  }
}

const [FIRST = 1, COUNT = 3] = process.env['REPLICATE_SEEDS']?.split('+').map(Number) ?? []

it.each(Array.from({ length: COUNT }, (_, at) => FIRST + at))(
  'no member shows an older state or runs the wrong code (replay: REPLICATE_SEEDS=%i+1)',
  { timeout: 120_000 },
  async (seed) => {
    const scenario = new Scenario(seed)
    let simulation = await scenario.open(seed)
    await simulation.call(1, 'drop')
    for (let release = 1; release < RELEASES; release++) {
      await scenario.deploy(release)
      if (release % 2 === seed % 2) await scenario.hang()
      else await scenario.restart(seed % 3 === 0 ? [1, 2, 3] : [3, 2, 1])
      if (release === 2 + (seed % 3)) simulation = await scenario.open(seed, await scenario.salvage())
    }
    const [state, ...rest] = await simulation.states()
    const calls = state?.calls ?? []
    expect([scenario.violations, simulation.errors.filter((error) => error.includes('initial has fields'))]).toEqual([[], []])
    for (const other of rest) expect(other).toEqual(state)
    expect(
      calls.filter(([, caller, runner]) => runner < caller),
      'old code ran a call of new code',
    ).toEqual([])
    expect(
      calls.filter(([, , runner, needed]) => runner < needed),
      'old code ran on migrated state',
    ).toEqual([])
    expect(calls.map(([id]) => id).sort(ascending)).toEqual(scenario.acknowledged.sort(ascending))
    expect(
      calls.some(([, caller, , needed]) => caller < needed),
      'no old member was called after a migration',
    ).toBe(true)
    expect(state).toEqual({ calls, needed: 4, field1: 1, field2: 2, field3: 3, field4: 4, field5: 5 })
  },
)
