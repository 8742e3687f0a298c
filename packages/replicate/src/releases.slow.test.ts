/** Draws sequences of releases, and compares the state with that of a plain model, which gets every release in turn. */
import { SeededRandom } from '@balsa/raft'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { simulate, type Simulation } from './simulation/simulate.js'
import { collect } from './state/slices.js'

type Value = number | string
type Group = Record<string, Value>
type State = Record<string, Group>
type Change = (state: State) => void
type Path = readonly [group: string, key: string]

interface Release {
  readonly initial: State
  readonly migrations: Record<string, { readonly run: Change; readonly compatible?: boolean }>
  /** What deploying the release means. */
  readonly change: Change
  /** Whether its migration assumes that a field exists, and so may fail after a skipped release. */
  readonly isCareless?: boolean
  /** Whether a field leaves or returns, so that one which is new at the same time may be withheld. */
  readonly movesField?: boolean
  /** The fields that a compatible migration has removed, and that may return. */
  readonly removed: readonly Path[]
  /** The key that has left `initial` without a migration. A state has it only if it has had a release with it. */
  readonly abandoned?: string
}

const VERSIONS: Record<string, (release: number) => number | string | undefined> = {
  none: () => undefined,
  counter: (release) => release + 1,
  'build number': (release) => 412 + 7 * release,
  hash: (release) => Math.imul(release + 1, 0x9e3779b9).toString(16),
  mixed: (release) => [undefined, release, `v${release}`][release % 3],
}
const RELEASES = 10
const present = <Given>(value: Given | undefined): Given => value ?? expect.unreachable('a value is missing')
const set = (state: State, group: string, key: string, value: Value): void => void Object.assign(present(state[group]), { [key]: value })
const commands = {
  set,
  drop: (state: State, group: string, key: string) => {
    delete state[group]?.[key]
  },
  double: (state: State, group: string, key: string) => set(state, group, key, 2 * Number(state[group]?.[key])),
}
const fieldsIn = (state: State) => Object.entries(state).flatMap(([name, group]) => Object.keys(group).map((key) => [name, key] as const))
/** Commands delete only such keys, and migrations check for them. */
const isDeletable = (key: string): boolean => key.startsWith('d')

function rename(object: Record<string, unknown>, from: string, to: string): void {
  object[to] = object[from]
  delete object[from]
}

const retyped = (value: Value | undefined): Value => (typeof value === 'number' ? String(value) : Number(value))

/** Returns the release that makes `change`, to `initial` as to the state. */
function changed(last: Release, change: Change, rest: Partial<Release> = {}): Release {
  const initial = structuredClone(last.initial)
  change(initial)
  return { initial, change, migrations: last.migrations, removed: last.removed, ...rest }
}

function withMigration(random: SeededRandom, last: Release, number: number): Release {
  const [group, key] = random.pick(fieldsIn(last.initial))
  const isCareless = !isDeletable(key) && random.bool()
  const edit = (run: (fields: Group) => unknown) => (state: State) => {
    if (isCareless || state[group]?.[key] !== undefined) run(present(state[group]))
  }
  const run = random.pick<Change>([
    edit((fields) => (fields[key] = Number(fields[key]) * 100)),
    // If a skipped release gave a deleted key another type, and the next another name, nothing would tell it from a new field.
    edit((fields) => isDeletable(key) || (fields[key] = retyped(fields[key]))),
    edit((fields) => rename(fields, key, `${key}r${number}`)),
    edit((fields) => (isCareless ? (fields[`sum${number}`] = Number(fields[key]) + 1) : key !== 'kept' && delete fields[key])),
    (state) => (isCareless || group in state) && rename(state, group, `g${number}`),
  ])
  return changed(last, run, { isCareless, migrations: { ...last.migrations, [`m${number}`]: { run } } })
}

function withNewField(random: SeededRandom, last: Release, number: number): Release {
  const back = last.removed.find(([group]) => group in last.initial)
  if (back !== undefined) return changed(last, (state) => set(state, ...back, number), { movesField: true, removed: [] })
  const [group] = random.pick(fieldsIn(last.initial))
  const fresh = `${random.pick(['d', 'f', '400638133393'])}${number}`
  return changed(
    last,
    random.pick<Change>([(state) => set(state, group, fresh, number), (state) => (state[`g${number}`] = { [fresh]: 1 })]),
  )
}

/** A field leaves `initial`. Its value stays in the state, unless a compatible migration removes it. */
function withoutField(random: SeededRandom, last: Release, number: number): Release {
  const path = random.pick(fieldsIn(last.initial))
  const run: Change = (state) => commands.drop(state, ...path)
  if (isDeletable(path[1]) || random.bool(0.3)) return changed(last, run, { movesField: true, change: () => undefined, abandoned: path[1] })
  return changed(last, run, {
    movesField: true,
    removed: [path],
    migrations: { ...last.migrations, [`m${number}`]: { run, compatible: true } },
  })
}

function nextRelease(random: SeededRandom, last: Release, number: number): Release {
  const next = random.pick([withMigration, withMigration, withMigration, withNewField, withNewField, withNewField, withoutField])(
    random,
    last,
    number,
  )
  return fieldsIn(next.initial).length === 0 ? nextRelease(random, last, number) : next
}

class Run {
  readonly #random: SeededRandom
  readonly #releases: Release[]
  /** What has happened, in order. */
  readonly events: string[] = []
  readonly #versionOf: (typeof VERSIONS)[string]
  readonly #backups: { parts: Uint8Array[]; model: State; at: number }[] = []
  #simulation!: Simulation<State>
  #model: State = { a: { kept: 1, d: 2 }, b: { f: 3, dd: 4 } }
  /** The release that the model has reached, and the one that a member starts with. */
  #at = 0
  #running = 0
  /** The releases that were deployed in one step with others. */
  readonly #bundled = new Set<Release>()

  constructor(seed: number, form: string) {
    this.#random = new SeededRandom(seed)
    this.#versionOf = present(VERSIONS[form])
    this.#releases = [{ initial: structuredClone(this.#model), migrations: {}, change: () => undefined, removed: [] }]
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
      if (due.length > 1) for (const release of due) this.#bundled.add(release)
      try {
        await this.#start(target, backup?.parts)
        this.events.push(backup !== undefined ? 'restored' : due.length > 1 ? 'skipped' : 'deployed')
      } catch (error) {
        if (!due.slice(1).some(({ isCareless }) => isCareless) || !/migration .* failed/.test(String(error))) throw error
        if (backup === undefined) this.#expectModel(this.#simulation.instance(1).machine.data.state)
        this.events.push('refused')
        await this.#start(this.#at, backup?.parts ?? parts)
        for (let at = this.#at + 1; at <= target; at++) await this.#start(at)
      }
      const hasDeletions = fieldsIn(this.#release(this.#at).initial).some(([group, key]) => this.#model[group]?.[key] === undefined)
      // A rollback goes back by up to two releases.
      const hasMoves = this.#releases.slice(Math.max(0, this.#at - 1), target + 1).some(({ movesField }) => movesField)
      for (const { change } of due) change(this.#model)
      this.#at = target
      // A field that appears while another leaves may be its new name. It is reported, and the program must change.
      const { missingFields = [] } = this.#simulation.instance(1).status()
      const reported = fieldsIn(this.#release(target).initial).filter((path) => missingFields.includes(`state.${path.join('.')}`))
      const groups = Object.keys(this.#release(target).initial).filter((group) => missingFields.includes(`state.${group}`))
      if (hasDeletions || hasMoves) {
        for (const path of reported) commands.drop(this.#model, ...path)
        for (const group of groups) delete this.#model[group]
      }
      for (const path of reported) await this.#expectGuarded(path)
      for (const group of groups) await this.#expectGuarded([group, 'any'], group)
      await this.#compare()
      if (reported.length + groups.length > 0) return void this.events.push('withheld')
    }
    await this.#makeMistake()
  }

  /** Deploys a release that lacks a migration or has a wrong one, and then the right one. */
  async #makeMistake(): Promise<void> {
    const last = this.#release(RELEASES)
    const stored = fieldsIn(last.initial).filter(([group, key]) => this.#model[group]?.[key] !== undefined)
    if (stored.length === 0) return
    const [group, key] = this.#random.pick(stored)
    const mistake = this.#random.pick(['retyped', 'replaced', 'copied'] as const)
    const value = present(last.initial[group]?.[key])
    const mend: Change = (state) =>
      mistake === 'retyped' ? set(state, group, key, retyped(state[group]?.[key])) : set(state, group, 'next', value)
    const { initial } = changed(last, mend)
    if (mistake === 'replaced') commands.drop(initial, group, key)
    const copy: Change = (state) => Object.assign(present(state[group]), { copy: state[group]?.['next'] })
    const having = (migrations: Release['migrations']): Release => ({ ...last, initial, migrations: { ...last.migrations, ...migrations } })
    this.#releases.push(having(mistake === 'copied' ? { copy: { run: copy } } : {}), having({ mend: { run: mend } }))
    const parts = await collect(this.#simulation.instance(1).machine.backup())
    if (mistake === 'copied') await expect(this.#start(RELEASES + 1)).rejects.toThrow('migration "copy" failed')
    else await this.#start(RELEASES + 1).then(() => this.#expectGuarded([group, mistake === 'retyped' ? key : 'next']))
    this.#expectModel(this.#simulation.instance(1).machine.data.state)
    await this.#start(RELEASES + 2, mistake === 'copied' ? parts : undefined)
    mend(this.#model)
    await this.#compare()
    expect(this.#simulation.instance(1).status().missingFields).toEqual([])
    this.events.push(mistake)
  }

  async #expectGuarded(path: Path, field = path.join('.')): Promise<void> {
    const refusal = { code: 'FEATURE_UNAVAILABLE', message: expect.stringContaining(`state.${field} `) }
    await expect(this.#simulation.call(1, 'double', ...path)).rejects.toMatchObject(refusal)
  }

  #release(at: number): Release {
    return present(this.#releases[at])
  }

  async #start(release: number, backup?: Uint8Array[]): Promise<void> {
    this.#running = release
    if (backup === undefined) for (const member of this.#simulation.cluster.members) await this.#simulation.restart(member)
    else
      this.#simulation = await simulate<State>(
        () => ({ ...this.#release(this.#running), version: this.#versionOf(this.#running), commands }),
        {
          size: this.#random.pick([1, 1, 3]),
          backup,
        },
      )
  }

  async #useState(): Promise<void> {
    for (const [group, key] of fieldsIn(this.#model).filter(() => this.#random.bool(0.3))) {
      const [name, number] = [isDeletable(key) ? 'drop' : 'set', this.#random.int(1000)] as const
      const value = typeof this.#model[group]?.[key] === 'string' ? String(number) : number
      await this.#simulation.call(1, name, group, key, value)
      commands[name](this.#model, group, key, value)
    }
  }

  async #rollBack(): Promise<void> {
    const earlier = Math.max(0, this.#at - 1 - this.#random.int(2))
    // A step frees the names that it removes if any of its migrations is incompatible, so a release from its middle adds them again.
    if (this.#releases.slice(earlier + 1, this.#at + 1).some((release) => release.movesField && this.#bundled.has(release))) return
    await this.#start(earlier)
    const [had, has] = [earlier, this.#at].map(
      (at) => Object.values(this.#release(at).migrations).filter(({ compatible }) => !compatible).length,
    )
    expect(this.#simulation.instance(1).status().outdated).toBe(had !== has)
    this.events.push(had === has ? 'rolled back' : 'outdated')
    await this.#compare()
  }

  async #compare(): Promise<void> {
    for (const state of await this.#simulation.states()) this.#expectModel(state)
  }

  #expectModel(actual: unknown): void {
    const abandoned = this.#releases.slice(0, this.#at + 1).map((release) => release.abandoned)
    const [state, model] = [actual, this.#model].map((each) => {
      const copy = structuredClone(each) as State
      for (const [group, key] of fieldsIn(copy)) if (abandoned.includes(key)) commands.drop(copy, group, key)
      return copy
    })
    expect(state).toStrictEqual(model)
  }
}

async function eventsOf(seed: number, form: string): Promise<string[]> {
  const run = new Run(seed, form)
  await run.play()
  return run.events
}

const seeds = fc.noBias(fc.nat())
const numRuns = Number(process.env['BALSA_RUNS'] ?? 25)

it('deploys, skips, rollbacks and restores give the state of deploying each release, or a clear error', async () => {
  const seen = new Set<string>()
  const play = async (seed: number, form: string) => (await eventsOf(seed, form)).forEach((event) => seen.add(event).add(form))
  await fc.assert(fc.property(seeds, fc.noBias(fc.constantFrom(...Object.keys(VERSIONS))), play), { numRuns, endOnFailure: true })
  const events = ['deployed', 'outdated', 'refused', 'restored', 'rolled back', 'skipped', 'withheld', 'retyped', 'replaced', 'copied']
  expect([...seen].sort()).toEqual([...events, ...Object.keys(VERSIONS)].sort())
}, 600_000)

it('the form of version changes nothing', async () => {
  const play = async (seed: number) => {
    const [first, ...others] = Object.keys(VERSIONS)
    const expected = await eventsOf(seed, present(first))
    for (const form of others) expect(await eventsOf(seed, form)).toEqual(expected)
  }
  await fc.assert(fc.property(seeds, play), { numRuns: 1, endOnFailure: true })
}, 120_000)
