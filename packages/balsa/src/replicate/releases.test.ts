/** Draws sequences of releases, and compares the state with that of a plain model, which gets every release in turn. */
import { SeededRandom } from '@balsa/raft'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { simulate, type Simulation } from './simulation/simulate.js'
import { collect } from './state/slices.js'

type Group = Record<string, number>
type State = Record<string, Group>

interface Release {
  readonly initial: State
  readonly migrations: Record<string, (state: State) => void>
  /** What deploying the release means. */
  readonly change: (model: State) => void
  /** Whether its migration assumes that a field exists, and so may fail after a skipped release. */
  readonly isCareless: boolean
}

const RELEASES = 10
const present = <Value>(value: Value | undefined): Value => value ?? expect.unreachable('a value is missing')
const commands = {
  set: (state: State, group: string, key: string, value: number) => void Object.assign(present(state[group]), { [key]: value }),
  drop: (state: State, group: string, key: string) => void delete state[group]?.[key],
}
const fieldsIn = (state: State) => Object.entries(state).flatMap(([name, group]) => Object.keys(group).map((key) => [name, key] as const))
/** Commands delete only such keys, and migrations check for them. */
const isDeletable = (key: string): boolean => key.startsWith('d')

function rename(object: Record<string, unknown>, from: string, to: string): void {
  object[to] = object[from]
  delete object[from]
}

function nextRelease(random: SeededRandom, last: Release, number: number): Release {
  const [group, key] = random.pick(fieldsIn(last.initial))
  const fresh = `${random.pick(['d', 'f', '400638133393'])}${number}`
  const isCareless = !isDeletable(key) && random.bool()
  const edit = (run: (fields: Group) => unknown) => (state: State) => {
    if (isCareless || state[group]?.[key] !== undefined) run(present(state[group]))
  }
  const additions = [(state: State) => commands.set(state, group, fresh, number), (state: State) => (state[`g${number}`] = { [fresh]: 1 })]
  const migrations = [
    edit((fields) => (fields[key] = Number(fields[key]) * 100)),
    edit((fields) => rename(fields, key, `${key}r`)),
    edit((fields) => (isCareless ? (fields[`sum${number}`] = Number(fields[key]) + 1) : key !== 'kept' && delete fields[key])),
    (state: State) => (isCareless || group in state) && rename(state, group, `g${number}`),
  ]
  const migrates = random.bool(0.55)
  const change = random.pick<Release['change']>(migrates ? migrations : additions)
  const initial = structuredClone(last.initial)
  change(initial)
  if (fieldsIn(initial).length === 0) return nextRelease(random, last, number)
  return {
    initial,
    change,
    isCareless: migrates && isCareless,
    migrations: { ...last.migrations, ...(migrates && { [`m${number}`]: change }) },
  }
}

class Run {
  readonly #random: SeededRandom
  readonly #releases: Release[]
  readonly #seen: Set<string>
  readonly #backups: { parts: Uint8Array[]; model: State; at: number }[] = []
  #simulation!: Simulation<State>
  #model: State = { a: { kept: 1, d: 2 }, b: { f: 3, dd: 4 } }
  /** The release that the model has reached, and the one that a member starts with. */
  #at = 0
  #running = 0

  constructor(seed: number, seen: Set<string>) {
    this.#random = new SeededRandom(seed)
    this.#seen = seen
    this.#releases = [{ initial: structuredClone(this.#model), migrations: {}, change: () => undefined, isCareless: false }]
    for (let at = 1; at <= RELEASES; at++) this.#releases.push(nextRelease(this.#random, this.#release(at - 1), at))
  }

  async play(): Promise<void> {
    const random = this.#random
    await this.#start(0, [])
    while (this.#at < RELEASES) {
      await this.#useState()
      if (random.bool(0.3)) await this.#rollBack()
      const parts = await collect(this.#simulation.instance(1).machine.backup())
      this.#backups.push({ parts, model: structuredClone(this.#model), at: this.#at })
      const target = Math.min(RELEASES, this.#at + random.pick([1, 1, 2, 4]))
      const backup = random.bool(0.25) ? random.pick(this.#backups) : undefined
      if (backup !== undefined) [this.#model, this.#at] = [structuredClone(backup.model), backup.at]
      const due = this.#releases.slice(this.#at + 1, target + 1)
      try {
        await this.#start(target, backup?.parts)
        this.#seen.add(backup !== undefined ? 'restored' : due.length > 1 ? 'skipped' : 'deployed')
      } catch (error) {
        if (!due.slice(1).some(({ isCareless }) => isCareless) || !/migration .* failed/.test(String(error))) throw error
        if (backup === undefined) expect(this.#simulation.instance(1).machine.data.state).toStrictEqual(this.#model)
        this.#seen.add('refused')
        await this.#start(this.#at, backup?.parts ?? parts)
        for (let at = this.#at + 1; at <= target; at++) await this.#start(at)
      }
      const hasDeletions = fieldsIn(this.#model).length < fieldsIn(this.#release(this.#at).initial).length
      for (const { change } of due) change(this.#model)
      this.#at = target
      // A field that appears while a deleted one leaves may be its new name. It is reported, and the program must change.
      const { missingFields = [] } = this.#simulation.instance(1).status()
      const reported = fieldsIn(this.#model).filter((path) => missingFields.includes(`state.${path.join('.')}`))
      if (hasDeletions) for (const path of reported) commands.drop(this.#model, ...path)
      await this.#compare()
      if (reported.length > 0) return
    }
  }

  #release(at: number): Release {
    return present(this.#releases[at])
  }

  async #start(release: number, backup?: Uint8Array[]): Promise<void> {
    this.#running = release
    if (backup === undefined) for (const member of this.#simulation.cluster.members) await this.#simulation.restart(member)
    else
      this.#simulation = await simulate<State>(() => ({ ...this.#release(this.#running), commands }), {
        size: this.#random.pick([1, 1, 3]),
        backup,
      })
  }

  async #useState(): Promise<void> {
    for (const [group, key] of fieldsIn(this.#model).filter(() => this.#random.bool(0.3))) {
      const [name, value] = [isDeletable(key) ? 'drop' : 'set', this.#random.int(1000)] as const
      await this.#simulation.call(1, name, group, key, value)
      commands[name](this.#model, group, key, value)
    }
  }

  async #rollBack(): Promise<void> {
    const earlier = Math.max(0, this.#at - 1 - this.#random.int(2))
    await this.#start(earlier)
    const [had, has] = [earlier, this.#at].map((at) => Object.keys(this.#release(at).migrations).length)
    expect(this.#simulation.instance(1).status().outdated).toBe(had !== has)
    this.#seen.add(had === has ? 'rolled back' : 'outdated')
    await this.#compare()
  }

  async #compare(): Promise<void> {
    for (const state of await this.#simulation.states()) expect(state).toStrictEqual(this.#model)
  }
}

it('deploys, skips, rollbacks and restores give the state of deploying each release, or a clear error', async () => {
  const seen = new Set<string>()
  await fc.assert(
    fc.asyncProperty(fc.noBias(fc.nat()), (seed) => new Run(seed, seen).play()),
    { numRuns: 25, endOnFailure: true },
  )
  expect([...seen].sort()).toEqual(['deployed', 'outdated', 'refused', 'restored', 'rolled back', 'skipped'])
}, 120_000)
