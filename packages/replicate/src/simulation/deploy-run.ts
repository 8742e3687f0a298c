/**
 * The simulator's `deploy` profile. It runs `replicate` under load through rolling deploys, rollbacks, partitions, crashes, hanging
 * commands and a restore from a backup, with timers and request ids (timer-load.ts). It lives here because the simulator's package cannot
 * import this one. It is not bundled.
 */
import { BalsaError, SeededRandom } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { type SeedReport, traceOf, Violation } from '@balsa/sim/internal'
import type { Commands, Definition } from '../program.js'
import { collect } from '../state/slices.js'
import { type Simulation, simulate } from './simulate.js'
import { emptyTimerState, timerCommands, TimerLoad, type TimerState } from './timer-load.js'
import { MISSING_FIELDS_EVENT } from '../migrator.js'

/** Each call records its caller's release, the release that ran it, and `needed`: the oldest release compatible with the state. */
type State = { calls: [id: number, caller: number, runner: number, needed: number][] } & TimerState & Record<string, unknown>

const LAST_RELEASE = 5
const CALLS_PER_STEP = 8
const TAIL = 60

const lengthOf = ({ calls }: State): number => calls.length
const releasesUpTo = (release: number): number[] => Array.from({ length: release }, (_, at) => at + 1)

/** Returns the program of a release. Each release adds a field and a migration. The migrations of odd releases are compatible. */
function programOf(release: number, hang: () => void): Definition<State, Commands<State>> {
  const all = releasesUpTo(release)
  const migrationOf = (each: number) =>
    each % 2 === 1 ? { run: () => undefined, compatible: true } : (state: State) => (state.needed = each)
  const record = (state: State, id: number, caller: number): number => {
    const hasField = caller === 0 || `field${caller}` in state
    return hasField ? state.calls.push([id, caller, release, state.needed]) : -1
  }
  return {
    version: release,
    initial: {
      ...emptyTimerState(),
      calls: [],
      needed: 0,
      deleted: true,
      ...Object.fromEntries(all.map((each) => [`field${each}`, each])),
    },
    migrations: Object.fromEntries(all.map((each) => [`migration${each}`, migrationOf(each)])),
    commands: { ...timerCommands(release), record, hang, drop: (state) => delete state['deleted'] },
  }
}

class DeployRun {
  /** The first violation that a callback has found. */
  violation: Violation | null = null
  /** The first cluster, and the one that was restored from its backup. */
  readonly simulations: Simulation<State>[] = []
  readonly acknowledged: number[] = []
  readonly coverage: Record<string, number> = {}
  readonly size: number
  readonly #seed: number
  readonly #onTrace: ((line: string) => void) | null
  readonly #random: SeededRandom
  /** Whether the program keeps the default of `refuseWhenOutdated`. */
  readonly #refuses: boolean
  readonly #releases = new Map<number, number>()
  /** For each member, the length of the longest `calls` list that it has returned. */
  readonly #shown = new Map<number, number>()
  /** The member that made each call. */
  readonly #callers = new Map<number, number>()
  readonly #timerLoad: TimerLoad<State>
  #simulation!: Simulation<State>
  #nextId = 0

  constructor(seed: number, onTrace: ((line: string) => void) | null) {
    this.#onTrace = onTrace
    this.#seed = seed
    this.#random = new SeededRandom(seed)
    this.#refuses = new SeededRandom(seed).fork().bool()
    this.size = this.#random.pick([3, 3, 5])
    this.#timerLoad = new TimerLoad(new SeededRandom(seed).fork().fork(), (mark) => this.#hit(mark))
  }

  async play(): Promise<void> {
    const random = this.#random
    const restoredAfter = 1 + random.int(LAST_RELEASE - 1)
    await this.#open()
    await this.#simulation.call(1, 'drop')
    for (const release of releasesUpTo(LAST_RELEASE)) {
      await this.#deploy(release)
      if (random.bool()) await this.#hang()
      else await this.#restart(random.shuffle([...this.#simulation.cluster.members]))
      if (release === restoredAfter) await this.#open(await this.#salvage())
      if (this.violation !== null) throw this.violation
    }
    await this.#timerLoad.finish(this.#simulation)
    this.#checkStates(await this.#simulation.states())
  }

  #hit(mark: string): void {
    this.coverage[mark] = (this.coverage[mark] ?? 0) + 1
  }

  #report(violation: Violation): void {
    this.violation ??= violation
  }

  async #open(backup?: readonly Uint8Array[]): Promise<void> {
    const random = this.#random
    const programAt = (member: number) => ({
      ...programOf(this.#releases.get(member) ?? 0, () => this.#simulation.processes.hang(member)),
      refuseWhenOutdated: this.#refuses ? undefined : false,
    })
    this.#shown.clear()
    this.#simulation = await simulate<State>(programAt, {
      seed: this.#seed,
      size: this.size,
      network: { lossRate: random.pick([0, 0.01]), duplicateRate: random.pick([0, 0.1]), tailMs: random.pick([1, 10]) },
      snapshots: { maxLogBytes: random.pick([1000, 3000, 30_000]), trailingEntries: 0 },
      ...(backup && { backup }),
    })
    traceOf(this.#simulation.cluster).sink = this.#onTrace
    this.simulations.push(this.#simulation)
    if (backup !== undefined) this.#hit('replicate restored')
  }

  /** Deploys a release to the members one at a time, in random order. A compatible release is sometimes rolled back and redeployed. */
  async #deploy(release: number): Promise<void> {
    for (const member of this.#random.shuffle([...this.#simulation.cluster.members])) {
      const rollsBack = release % 2 === 1 && this.#random.bool(0.25)
      if (rollsBack) this.#hit('replicate rolled back')
      for (const next of rollsBack ? [release, release - 1, release] : [release]) {
        this.#releases.set(member, next)
        await this.#restart([member])
        await this.#load()
      }
    }
  }

  /** Restarts the given members, and reads the first one's state while the others are still down. */
  async #restart([first = 1, ...others]: readonly number[]): Promise<void> {
    const { cluster, instance, ready } = this.#simulation
    const before = instance(first)
    for (const member of [first, ...others]) cluster.crash(member)
    cluster.restart(first)
    await cluster.until(() => instance(first) !== undefined && instance(first) !== before)
    instance(first).subscriptions.add(lengthOf, this.#checker(first, 'subscribe'))
    this.#readStale(first)
    await cluster.advance(others.length > 0 ? 3000 : 0)
    for (const member of others) cluster.restart(member)
    await ready()
  }

  async #load(): Promise<void> {
    const { cluster, instance } = this.#simulation
    const random = this.#random
    const partitionAt = random.bool(0.2) ? random.int(CALLS_PER_STEP) : -1
    const requests = this.#timerLoad.step(this.#simulation)
    // A failure is thrown at the end of this step.
    requests.catch(() => undefined)
    const calls = [requests]
    for (let at = 0; at < CALLS_PER_STEP; at++) {
      const [member, id] = [random.pick(cluster.members), ++this.#nextId]
      this.#callers.set(id, member)
      const check = this.#checker(member, 'a result')
      const call = instance(member).call('record', [id, this.#releases.get(member) ?? 0], { timeoutMs: 30_000 })
      const succeeded = (length: unknown): void => {
        if (length === -1) return this.#report(new Violation('initial-fields', `call ${id} ran before the field of its release was added`))
        this.acknowledged.push(id)
        check(length as number)
      }
      const mayBeRefused = this.#refuses && this.#lacksMigration(member)
      const failed = (error: unknown): void => {
        // If an earlier attempt was lost in a partition, the refusal is the cause of an unknown outcome.
        const refusal = error instanceof BalsaError && error.code === 'OUTCOME_UNKNOWN' ? error.cause : error
        if (mayBeRefused && refusal instanceof BalsaError && refusal.code === 'FEATURE_UNAVAILABLE') this.#hit('replicate refused old code')
        else this.#report(new Violation('serves-after-healing', `call ${id} failed: ${messageOf(error)}`))
      }
      calls.push(call.then(succeeded, failed))
      this.#readStale(member)
      if (at === partitionAt) cluster.partition(random.shuffle([...cluster.members]).slice(1))
      await cluster.advance(random.int(10))
    }
    if (partitionAt >= 0) await cluster.advance(random.int(2000))
    cluster.heal()
    await this.#settle(Promise.all(calls))
    this.#timerLoad.check(instance(await cluster.leader()).machine.data.state as State)
  }

  /** Whether another member has a migration that this one lacks, and that is not compatible. */
  #lacksMigration(member: number): boolean {
    const own = this.#releases.get(member) ?? 0
    return [...this.#releases.values()].some((release) => release > own && release % 2 === 0)
  }

  async #hang(): Promise<void> {
    const { cluster, instance, follower, processes } = this.#simulation
    const caller = await follower()
    let hasEnded = false
    const end = (): void => void (hasEnded = true)
    instance(caller).call('hang', [], { timeoutMs: 4000 }).then(end, end)
    // A caller that still takes itself for the leader runs the command and hangs, so its call never ends.
    await cluster.until(() => hasEnded || processes.frozen.includes(caller))
    await cluster.advance(500)
    const frozen = processes.frozen.splice(0)
    if (frozen.length > 1) throw new Violation('call-harms-one', `one call hung members ${frozen.join()}`)
    if (frozen.length === 0) return
    this.#hit('replicate command hung')
    await this.#restart(frozen)
  }

  /** Crashes all members, restarts the former leader alone, and returns a backup of its whole log. */
  async #salvage(): Promise<Uint8Array[]> {
    const { cluster, instance } = this.#simulation
    const member = await cluster.leader()
    await cluster.converge()
    await cluster.advance(100)
    for (const each of cluster.members) cluster.crash(each)
    const before = instance(member)
    cluster.restart(member)
    await cluster.until(() => instance(member) !== undefined && instance(member) !== before)
    const backup = instance(member).backup({ consistency: 'stale' }, true)
    return this.#settle(backup.then(({ state }) => collect(state)))
  }

  async #settle<Value>(work: Promise<Value>): Promise<Value> {
    let isDone = false
    void work.catch(() => undefined).then(() => (isDone = true))
    await this.#simulation.cluster.until(() => isDone)
    return work
  }

  #readStale(member: number): void {
    const check = this.#checker(member, 'a stale read')
    const read = this.#simulation.instance(member).read(lengthOf, { consistency: 'stale', timeoutMs: 5000 })
    const refused = (error: unknown): void => {
      if (!(error instanceof BalsaError)) this.#report(new Violation('no-unexplained-stop', `a stale read threw ${messageOf(error)}`))
    }
    read.then((length) => check(length as number), refused)
  }

  /** Returns a function that reports a violation if the member returns a shorter `calls` list than it has already returned. */
  #checker(member: number, route: string): (...lengths: number[]) => void {
    const floor = this.#shown.get(member) ?? 0
    return (...lengths) => {
      if (Math.min(...lengths) < floor)
        this.#report(new Violation('never-older', `${route} of member ${member} showed ${lengths.join()} after ${floor}`))
      this.#shown.set(member, Math.max(this.#shown.get(member) ?? 0, ...lengths))
    }
  }

  #checkStates(states: readonly State[]): void {
    if (this.violation !== null) throw this.violation
    const [state, ...others] = states
    const { calls = [], pending: _pending, requests: _requests, rings: _rings, ...fields } = state ?? {}
    if (others.some((other) => JSON.stringify(other) !== JSON.stringify(state)))
      throw new Violation('state-machine-safety', 'the members end with different states')
    const lastIds = new Map<number | undefined, number>()
    for (const [id, caller, runner, needed] of calls) {
      const lastId = lastIds.get(this.#callers.get(id)) ?? 0
      if (id < lastId) throw new Violation('write-order', `call ${id} ran after call ${lastId} of the same member`)
      lastIds.set(this.#callers.get(id), id)
      if (runner < caller) throw new Violation('code-fits-caller', `release ${runner} ran call ${id} of release ${caller}`)
      if (runner < needed) throw new Violation('code-fits-state', `release ${runner} ran call ${id} on the state of release ${needed}`)
      if (caller < needed && this.#refuses)
        throw new Violation('code-fits-state', `call ${id} of release ${caller} ran on the state of release ${needed}`)
      if (caller < needed) this.#hit('replicate called by old code')
    }
    const sorted = (ids: readonly number[]): string => [...ids].sort((a, b) => a - b).join()
    if (sorted(calls.map(([id]) => id)) !== sorted(this.acknowledged))
      throw new Violation('exactly-once', `the state holds ${calls.length} calls, and ${this.acknowledged.length} were acknowledged`)
    const expected = JSON.stringify({ needed: 4, ...Object.fromEntries(releasesUpTo(LAST_RELEASE).map((each) => [`field${each}`, each])) })
    if (JSON.stringify(fields) !== expected) throw new Violation('initial-fields', `the fields are ${JSON.stringify(fields)}`)
    const warning = this.#simulation.errorsByEvent.get(MISSING_FIELDS_EVENT)
    if (warning !== undefined) throw new Violation('initial-fields', `a member has logged: ${warning}`)
  }
}

/** Runs one seed. Violations are returned in the report, not thrown. */
export async function runDeploySeed(
  seed: number,
  onTrace?: (line: string) => void,
): Promise<Omit<SeedReport, 'profile'> & { readonly profile: 'deploy' }> {
  const run = new DeployRun(seed, onTrace ?? null)
  const error: unknown = await run.play().then(
    () => null,
    (thrown: unknown) => run.violation ?? thrown,
  )
  const clusters = run.simulations.map(({ cluster }) => cluster)
  const cause = error instanceof Error && error.cause instanceof Violation ? error.cause : error
  return {
    seed,
    profile: 'deploy',
    size: run.size,
    calm: false,
    violation:
      error === null
        ? null
        : {
            invariant: cause instanceof Violation ? cause.invariant : 'unexpected-error',
            message: messageOf(cause),
            stack: (cause instanceof Error ? cause.stack : undefined) ?? '',
            tail: clusters.at(-1)?.trace(TAIL) ?? [],
          },
    virtualMs: clusters.reduce((sum, { nowMs }) => sum + nowMs, 0),
    events: clusters.reduce((sum, cluster) => sum + traceOf(cluster).count, 0),
    traceHash: clusters.map((cluster) => traceOf(cluster).hash).join('+'),
    operations: { ok: run.acknowledged.length, fail: 0, unknown: 0 },
    coverage: run.coverage,
  }
}
