/**
 * Three to five hosts run a few groups under the drawn faults, while operators create, delete, move, resize and restore them, and drain
 * and rebalance the hosts. A run may also add a host, which may never start, and remove one or lose its disk. New members' machines may
 * fail in `restore`. At the end, a host may return with an old directory, or most hosts may be lost (host-disasters.ts). Besides Raft's
 * invariants for the list of groups, it checks:
 *
 *  - `group-keeps-writes` and `deleted-group-stays-gone`, at each command and response (group-records.ts, routed-users.ts).
 *  - `votes-only-with-state`: a member whose machine has yet to restore the state has no vote (sim-host.ts).
 *  - `placed-on-joined-hosts`: a group that is created without `hosts` has no member on a host that has never started.
 *  - `recovery-keeps-groups`: a recovery brings back each group that has a member on a survivor, and names the others.
 *  - `groups-heal`: after the faults, every operation ends and every group serves on each of its hosts, beside a group that has failed.
 *  - `no-directory-left`: each host then has the directories of its members, and no others.
 *  - `leaders-spread`: each group is then led by its first host, and as many new groups as there are hosts get different leaders.
 */
import { BalsaError, formatId, SeededRandom } from '@balsa/raft'
import { acrossGroups, cut } from '../faults/fault.js'
import { Nemesis } from '../faults/nemesis.js'
import { Survival } from '../faults/survival.js'
import { invariantsOf } from '../invariants/index.js'
import { violate } from '../invariants/violate.js'
import { SimStreams } from '../network/sim-streams.js'
import { converged, describeMembers } from '../swarm/convergence.js'
import type { Plan } from '../swarm/plan.js'
import { UNBOUNDED } from '../swarm/replacement-run.js'
import type { SimMember } from '../world/sim-member.js'
import { outcomeWithin, sleep } from '../world/waiting.js'
import { memberOf, type Settle, World } from '../world/world.js'
import { GroupRecords } from './group-records.js'
import { GroupUsers, runningHosts } from './group-users.js'
import { keepOldDirectory, loseMostHosts } from './host-disasters.js'
import { FAILING, SimHost } from './sim-host.js'

const HEAL_MS = 120_000
const CALL_MS = 5000
const POLL_MS = 250
const MAX_INSTANT_EVENTS = 50_000

const idsOf = (members: readonly SimMember[]): number[] => members.map(({ id }) => id)

export class GroupsRun {
  readonly world: World
  readonly #plan: Plan
  readonly #random: SeededRandom
  readonly #records: GroupRecords
  readonly #users: GroupUsers
  readonly #nemesis: Nemesis
  /** What happens to the last of the initial hosts. */
  readonly #fate: 'stays' | 'removed' | 'lost'
  readonly #last: SimMember

  constructor(plan: Plan, settle: Settle | undefined) {
    const random = new SeededRandom(plan.seed).fork()
    const invariants = invariantsOf(UNBOUNDED)
    const world = new World({
      ...plan,
      clusterId: 1,
      clock: () => ({ offsetMs: random.int(1_000_000_000), rate: plan.maxDrift ** (2 * random.next() - 1), turnMs: plan.turnMs }),
      service: (life) => new SimHost(life, this.#records),
      discovery: { waitForAllMs: 0, aloneAfterMs: 0, replacesLostDisk: true },
      probeLoss: 0,
      observers: invariants.all,
      maxInstantEvents: MAX_INSTANT_EVENTS,
      ...(settle === undefined ? {} : { settle }),
    })
    this.world = world
    this.#plan = plan
    this.#random = random
    this.#records = new GroupRecords(world)
    this.#fate = random.pick(['stays', 'removed', 'lost'] as const)
    this.#last = world.member(plan.size)
    // Only a group of three or more outlives a host.
    this.#records.replicas = this.#fate === 'stays' ? undefined : 3
    this.#users = new GroupUsers(this.#records, random.fork(), this.#fate === 'stays' ? [1, 2, 3, 3, 5] : [3, 3, 5])
    const survival = new Survival(world, () => invariants.configurations.possible(world.founding))
    this.#nemesis = new Nemesis(world, new SimStreams(world.scheduler, random.fork(), world.coverage), plan, survival)
  }

  get counts(): GroupUsers['counts'] {
    return this.#users.counts
  }

  async play(): Promise<void> {
    const { world } = this
    const users = this.#users
    for (const member of world.members) member.start()
    await world.run(HEAL_MS, () => converged(world))
    const failingOn = users.places.filter((name) => this.#fate !== 'removed' || name !== `m${this.#last.id}`).slice(0, 3)
    await this.#finish(
      'creating a group',
      this.#insist((host) => this.#createOnce(host, FAILING, failingOn)),
    )
    const work = Promise.all([users.run(), this.#changeHosts()])
    work.catch((error: unknown) => world.fail(error))
    this.#nemesis.start()
    this.#records.restoreFailureRate = this.#random.pick([0, 0.3, 0.6])
    users.onOperation = (hosts) => this.#disturb(hosts)
    await world.run(world.nowMs + this.#plan.chaosMs)
    users.stop()
    users.onOperation = () => undefined
    this.#nemesis.heal()
    this.#records.restoreFailureRate = 0
    await this.#finish('the calls of clients and operators', work)
    await this.#finish('serving', this.#serveAll())
    await this.#checkSettled()
    const ending = this.#random.pick(['usual', 'old directory', 'most hosts lost'] as const)
    if (ending === 'most hosts lost') return this.#finish('the recovery', this.#recover())
    const host = this.#random.pick(world.members.filter(({ out }) => !out))
    const returnWithOld = ending === 'old directory' ? keepOldDirectory(world, host) : null
    await this.#finish('deleting the groups', this.#deleteAll())
    if (returnWithOld !== null) {
      // The list forgets a member only when its host has deleted it.
      await this.#checkSettled()
      returnWithOld()
    }
    await this.#finish('creating groups', this.#createOnePerHost())
    await this.#checkSettled()
    const leaders = [...this.#groups()].map(({ votes }) => votes[0]?.[0]?.host)
    if (new Set(leaders).size < leaders.length) violate(world, 'leaders-spread', `new groups are led by ${leaders.join()}`)
  }

  /** Loses most hosts, and then uses each group that is left on each of its surviving hosts. */
  async #recover(): Promise<void> {
    const survivors = await loseMostHosts(this.#records, this.#groups(), this.#random)
    await this.#insist((host) => host.call(CALL_MS, (groups, limit) => groups.list({ ...limit, stale: false })))
    for (const { name, votes } of this.#groups().filter((group) => group.name !== FAILING)) {
      for (const { host } of votes.flat().filter((member) => survivors.includes(member.host)))
        while (!(await this.#useOn(host, name))) await sleep(this.world, POLL_MS)
    }
  }

  async #useOn(place: string | undefined, name: string): Promise<boolean> {
    const users = this.#users
    const host = runningHosts(this.world).find((each) => each.name === place)
    return host !== undefined && users.attempt(() => users.write(host, name, CALL_MS).then(() => users.read(host, name, CALL_MS)))
  }

  #newestList(): SimHost['list'] | undefined {
    return runningHosts(this.world).sort((a, b) => b.life.appliedIndex - a.life.appliedIndex)[0]?.list
  }

  #groups() {
    return [...(this.#newestList()?.groups.values() ?? [])]
  }

  async #insist(call: (host: SimHost) => Promise<unknown>): Promise<void> {
    while (!(await this.#users.attempt(call))) await sleep(this.world, POLL_MS)
  }

  async #createOnce(host: SimHost, name: string, hosts: readonly string[] | undefined): Promise<void> {
    await this.#users.undrainAll(host, CALL_MS)
    if (host.life.alive && !host.list.groups.has(name)) await this.#users.create(host, name, hosts, CALL_MS)
  }

  /** An operation takes a few round trips, so the drawn faults rarely hit one. These do. */
  #disturb(names: readonly string[]): void {
    const { world } = this
    const [random, nemesis] = [this.#random, this.#nemesis]
    const concerned = random.shuffle(world.members.filter(({ out, listedId }) => !out && names.includes(`m${listedId}`)))
    const victims = concerned.slice(0, 1 + random.int((this.#users.places.length - 1) >> 1))
    const [fault, forMs] = [random.next(), 3000 * random.next() ** 2]
    const strike = (): void => {
      const others = world.members.filter((member) => !victims.includes(member))
      // Hosts that crash and return behind a partition run on a stale list.
      if (fault < 0.15) cut(nemesis, 'partition', acrossGroups(idsOf(victims), idsOf(others)), 2000 + forMs)
      if (fault < 0.05) return
      for (const victim of victims) {
        world.crash(victim, 'during an operation')
        nemesis.restartLater(victim, forMs)
      }
    }
    if (fault < 0.25) nemesis.later(300 * random.next() ** 5, strike)
  }

  async #changeHosts(): Promise<void> {
    const pause = (): Promise<void> => sleep(this.world, (this.#random.next() * this.#plan.chaosMs) / 2)
    const { size } = this.#plan
    await pause()
    if (size < 5 && (this.#random.bool(0.4) || (size === 3 && this.#fate === 'removed'))) await this.#addHost()
    if (this.#random.bool(0.3)) await this.#addAbsentHost()
    await pause()
    if (this.#fate === 'removed') await this.#removeHost()
    if (this.#fate === 'lost') this.#loseDisk()
  }

  /** Changes the list's membership until the host that is asked has committed a configuration that satisfies `isDone`. */
  #changeList(change: Parameters<NonNullable<SimHost['life']['changeMembership']>>[0], isDone: (ids: number[]) => boolean): Promise<void> {
    return this.#insist((host) =>
      host.call(CALL_MS, async (_groups, limit) => {
        const { replica, changeMembership } = host.life
        await replica?.waitFor('caught-up', limit)
        const status = replica?.status()
        const isCommitted = status?.commitIndex === status?.lastIndex
        if (!isCommitted || !isDone(status?.configuration.members.map(({ id }) => id) ?? [])) await changeMembership?.(change, limit)
      }),
    )
  }

  async #addHost(): Promise<void> {
    const added = this.world.join(false)
    // Beside a silent voter, it would take a new id, and the world has only one for each machine.
    added.replacesLostDisk = false
    await this.#changeList([{ type: 'add', member: memberOf(added.id), promote: true, witness: false }], (ids) => ids.includes(added.id))
    added.start()
    this.#users.places = [...this.#users.places, `m${added.id}`]
    this.world.coverage.hit('host added')
  }

  async #addAbsentHost(): Promise<void> {
    const { world } = this
    const absent = world.join(false)
    absent.out = true
    await this.#changeList([{ type: 'add', member: memberOf(absent.id), promote: true, witness: false }], (ids) => ids.includes(absent.id))
    await this.#insist((host) => this.#createOnce(host, 'default', undefined))
    const group = this.#groups().find(({ name }) => name === 'default')
    if (group?.votes.flat().some(({ host }) => host === `m${absent.id}`) === true)
      violate(world, 'placed-on-joined-hosts', `a new group has a member on m${absent.id}, which has never started`)
    world.coverage.hit('host never started')
  }

  async #removeHost(): Promise<void> {
    const { id } = this.#last
    this.#users.places = this.#users.places.filter((name) => name !== `m${id}`)
    await this.#insist(async (host) => {
      await this.#vacate(host)
      if (!host.life.alive) throw new BalsaError('STOPPED', 'the host has ended')
      await host.call(CALL_MS, (groups, limit) => groups.removeHost(`m${id}`, limit, () => Promise.resolve()))
    })
    await this.#changeList([{ type: 'remove', id }], (ids) => !ids.includes(id))
    this.#last.out = true
    this.world.coverage.hit('host removed')
    await sleep(this.world, this.#random.next() * CALL_MS)
    this.world.crash(this.#last, 'removed')
  }

  /** Moves the members off the host that is to be removed. */
  async #vacate(host: SimHost): Promise<void> {
    const from = `m${this.#last.id}`
    await this.#users.undrainAll(host, CALL_MS)
    // A drain or a rebalance may have put the failing group there, and no move can end without its majority.
    const hasFailing =
      host.list.groups
        .get(FAILING)
        ?.votes.flat()
        .some((member) => member.host === from) === true
    if (hasFailing && host.life.alive) await this.#users.delete(host, FAILING, CALL_MS)
    for (const { name, votes } of [...host.list.groups.values()]) {
      const leaving = votes.find((members) => members.at(-1)?.host === from)
      if (leaving === undefined || !host.life.alive) continue
      const to = this.#users.places.find((place) => votes.every((other) => other === leaving || other.every((one) => one.host !== place)))
      await (to === undefined ? this.#users.delete(host, name, CALL_MS) : this.#users.move(host, name, from, to, CALL_MS))
    }
  }

  #loseDisk(): void {
    const { world } = this
    const lost = this.#last
    lost.out = true
    world.crash(lost, 'lost')
    const empty = world.join(false)
    empty.listedId = lost.listedId
    empty.flags = lost.flags
    empty.start()
    world.coverage.hit('host lost its disk')
  }

  /** Does what an operator must do after the faults, and then uses every group on each of its hosts. */
  async #serveAll(): Promise<void> {
    const { world } = this
    // A late message may still carry a call that has timed out.
    await sleep(world, Math.max(0, world.network.latestArrivalMs - world.nowMs))
    for (let isDone = false; !isDone; await sleep(world, POLL_MS)) {
      await this.#restartFailed()
      isDone = await this.#users.attempt(async (host) => {
        await host.call(CALL_MS, (groups, limit) => groups.list({ ...limit, stale: false }))
        await this.#users.undrainAll(host, CALL_MS)
        if (this.#fate === 'removed') await this.#vacate(host)
      })
      isDone = (await this.#isRebalanceOver()) && isDone && this.#hasEveryHostJoined()
      for (const group of this.#groups()) if (group.name !== FAILING) isDone = (await this.#serve(group.name)) && isDone
    }
  }

  /** A host with a new disk can still be asking for its place when the groups serve, if it has no member of any. */
  #hasEveryHostJoined(): boolean {
    return this.world.members.every(({ out, life }) => {
      const status = life?.replica?.status()
      return out || status?.configuration.voters.includes(status.id) === true
    })
  }

  /** A move of the failing group may never end. The rebalance is then over once it begins no other. */
  async #isRebalanceOver(): Promise<boolean> {
    const pending = (): string | undefined => {
      const list = this.#newestList()
      const rebalance = list?.relocations.of(null)
      return rebalance === undefined || rebalance.end !== undefined ? undefined : JSON.stringify(rebalance.moves)
    }
    const before = pending()
    if (before === undefined) return true
    await sleep(this.world, 2 * CALL_MS)
    const moving = this.#groups().filter(({ votes }) => votes.some(({ length }) => length > 1))
    return pending() === before && moving.length === 1 && moving[0]?.name === FAILING
  }

  /** A member stops after an I/O error, as a lone one does. So does a failed copy that no move could take back. */
  async #restartFailed(): Promise<void> {
    for (const { groups, life } of runningHosts(this.world)) {
      const listed = (await groups?.list({ untilMs: Infinity, stale: true }).catch(() => [])) ?? []
      const hasDiskError = listed.some(({ error }) => error?.code === 'IO_ERROR' || error?.code === 'SYNC_FAILED')
      const hasFailedCopy = listed.some(({ name, error }) => name !== FAILING && error?.code === 'STATE_MACHINE_FAILED')
      if ((hasDiskError && life.injectedErrors.has('EIO')) || hasFailedCopy) life.member.stop()
    }
  }

  async #serve(name: string): Promise<boolean> {
    const users = this.#users
    const group = this.#groups().find((each) => each.name === name)
    if (group === undefined) return false
    const record = this.#records.of(group)
    const isLost = ({ host, ...restore }: GroupUsers['unfinishedRestores'][number]): boolean =>
      restore.name === name && host.life.member.out
    // The only copy of an unfinished restore may have been on the lost disk.
    if (record.isRestored && record.seen === 0 && this.#fate === 'lost' && users.unfinishedRestores.some(isLost))
      return users.attempt((host) => users.delete(host, name, CALL_MS))
    if (group.joining?.length || group.leaving?.length) return false
    for (const members of group.votes) {
      if (members.length > 1 || !(await this.#useOn(members[0]?.host, name))) return false
    }
    return true
  }

  async #deleteAll(): Promise<void> {
    const remove = async (host: SimHost, name: string): Promise<void> => {
      await host.call(CALL_MS, (groups, limit) => groups.list({ ...limit, stale: false }))
      if (host.list.groups.has(name)) await this.#users.delete(host, name, CALL_MS)
    }
    await Promise.all(this.#groups().map(({ name }) => this.#insist((host) => remove(host, name))))
  }

  async #createOnePerHost(): Promise<void> {
    const { places } = this.#users
    await Promise.all(places.map((place) => this.#insist((host) => this.#createOnce(host, `new ${place}`, places))))
  }

  async #finish(what: string, work: Promise<unknown>): Promise<void> {
    const outcome = await outcomeWithin(this.world, HEAL_MS, work)
    if (outcome.error !== null) throw outcome.error
    if (outcome.state === 'pending') violate(this.world, 'groups-heal', `${what} has not ended: ${this.#describe()}`)
  }

  async #checkSettled(): Promise<void> {
    const { world } = this
    const directory = await this.#lasting(() => this.#wrongDirectory())
    if (directory !== undefined) violate(world, 'no-directory-left', `${directory}: ${this.#describe()}`)
    const leader = await this.#lasting(() => this.#wrongLeader())
    if (leader !== undefined) violate(world, 'leaders-spread', `${leader}: ${this.#describe()}`)
  }

  /** Advances time until `find` finds no fault. Returns a fault that outlasts the time limit. */
  async #lasting(find: () => string | undefined): Promise<string | undefined> {
    const { world } = this
    for (const endMs = world.nowMs + HEAL_MS; find() !== undefined && world.nowMs < endMs;) await world.run(world.nowMs + POLL_MS)
    return find()
  }

  #wrongDirectory(): string | undefined {
    const members = this.#groups().flatMap(({ votes }) => votes.flat())
    for (const { disk, out, listedId } of this.world.members) {
      const name = `m${listedId}`
      const wanted = members.filter(({ host }) => host === name).map(({ id }) => `${disk.home}/groups/${formatId(id)}`)
      const extra = disk.directoriesIn(`${disk.home}/groups/`).find((path) => !wanted.some((own) => path.startsWith(own)))
      if (!out && extra !== undefined) return `${name} has ${extra}`
    }
    const { staged, retired } = runningHosts(this.world)[0]?.list ?? {}
    const waiting = [...(staged?.values() ?? []), ...(retired?.values() ?? [])].find(({ host }) => this.#users.places.includes(host))
    return waiting && `the list still waits for ${waiting.host} to delete ${formatId(waiting.id)}`
  }

  #wrongLeader(): string | undefined {
    const hosts = runningHosts(this.world)
    const leads = (name: string, first: string | undefined): boolean => {
      const opened = [...(hosts.find((host) => host.name === first)?.groups?.opened() ?? [])]
      return opened.some(([each, member]) => each === name && member.replica().role === 'leader')
    }
    const group = this.#groups().find(({ name, votes }) => name !== FAILING && !leads(name, votes[0]?.[0]?.host))
    return group && `${group.name} is not led by its first host`
  }

  #describe(): string {
    const hosts = runningHosts(this.world)
    const listed = this.#groups().map(({ name, votes, joining = [], leaving = [] }) => {
      const members = votes.map((each) =>
        each.map(({ id, host, incarnation }) => `${host}:${formatId(id)}${incarnation ? '' : '?'}`).join('>'),
      )
      return `${name} on ${members.join(' ')} joining ${joining.map(formatId).join()} leaving ${leaving.map(formatId).join()}`
    })
    const opened = hosts.flatMap((host) =>
      [...(host.groups?.opened() ?? [])].map(([name, member]) => {
        const { id, state, role, term, commitIndex, lastIndex, configuration } = member.replica().status()
        const [voters, outgoing, learners] = [configuration.voters, configuration.votersOutgoing, configuration.learners].map((ids) =>
          ids.map((each) => formatId(each).slice(-4)).join(),
        )
        const shape = `voters ${voters} outgoing ${outgoing} learners ${learners}`
        return `${name} on ${host.name}:${formatId(id)} ${state} ${role} t${term} commit ${commitIndex}/${lastIndex} ${shape}`
      }),
    )
    return [describeMembers(this.world), ...listed, ...opened.sort()].join('\n')
  }
}
