/** The clients and operators of a run with hosts. Each call goes to any host that runs, and may fail in any way that a user must expect. */
import { BalsaError, type SeededRandom } from '@balsa/raft'
import type { GroupInfo } from '@balsa/raft/internal'
import { Violation } from '../world/violation.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { chunksOf, encodeNumbers, type GroupRecords } from './group-records.js'
import { RoutedUsers } from './routed-users.js'
import { FAILING, SimHost } from './sim-host.js'

const NAMES: readonly string[] = ['a', 'b', 'c']

/** The hosts that accept calls now. */
export const runningHosts = (world: World): SimHost[] =>
  world.members.flatMap(({ life, out }) => (!out && life?.service instanceof SimHost && life.replica && !life.paused ? life.service : []))

export class GroupUsers {
  readonly counts = { ok: 0, fail: 0, unknown: 0 }
  /** The hosts on which operators place members. */
  places: readonly string[]
  /** The restores that have not resolved. Their states may be on only one disk. */
  readonly unfinishedRestores: { readonly name: string; readonly host: SimHost }[] = []
  /** Called before an operator's call, with the hosts that it concerns. */
  onOperation: (hosts: readonly string[]) => void = () => undefined
  readonly #world: World
  readonly #random: SeededRandom
  readonly #records: GroupRecords
  readonly #sizes: readonly number[]
  #isStopped = false

  constructor(records: GroupRecords, random: SeededRandom, sizes: readonly number[]) {
    this.#world = records.world
    this.#records = records
    this.#random = random
    this.#sizes = sizes
    this.places = this.#world.members.map(({ id }) => `m${id}`)
  }

  /** Resolves when all calls have ended after `stop`. */
  async run(): Promise<void> {
    const random = this.#random
    const timeoutMs = (): number => random.pick([30, 300, 2000, 5000])
    const client = (name: string) => (host: SimHost) => this[random.bool(0.6) ? 'write' : 'read'](host, name, random.pick([300, 2000]))
    const routed = new RoutedUsers(this.#records)
    const routedClient = (name: string) => (host: SimHost) =>
      routed[random.bool(0.6) ? 'write' : 'read'](host, name, random.pick([300, 8000]))
    await Promise.all([
      ...[...NAMES, ...NAMES].map((name) => this.#repeat(200, routedClient(name))),
      ...[...NAMES, ...NAMES, FAILING].map((name) => this.#repeat(200, client(name))),
      ...NAMES.map((name) => this.#repeat(random.pick([50, 500, 2000]), (host) => this.#operate(host, name, timeoutMs()))),
      this.#repeat(random.pick([300, 3000]), (host) => this.#relocate(host, random.pick([300, 8000]))),
    ])
  }

  stop(): void {
    this.#isStopped = true
  }

  async #repeat(meanPauseMs: number, call: (host: SimHost) => Promise<void>): Promise<void> {
    while (!this.#isStopped) {
      await this.attempt(call)
      await sleep(this.#world, 2 * meanPauseMs * this.#random.next())
    }
  }

  /** Makes the call on any host. Resolves to whether it succeeded. */
  async attempt(call: (host: SimHost) => Promise<unknown>): Promise<boolean> {
    const hosts = runningHosts(this.#world)
    if (hosts.length === 0) return false
    try {
      await call(this.#random.pick(hosts))
      this.counts.ok++
      return true
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code === 'INVARIANT') this.#world.fail(error)
      else this.counts[error.family === 'refused' ? 'fail' : 'unknown']++
      return false
    }
  }

  write(host: SimHost, name: string, timeoutMs: number): Promise<void> {
    return host.call(timeoutMs, async (groups, limit) => {
      const member = await groups.group(name, limit)
      const { record } = member
      const [command, check] = [this.#records.nextNumber(), record.begin()]
      record.proposed.add(command)
      const length = (await member.replica().propose(encodeNumbers([command]), limit)).result as number
      if (record.applied[length - 1] !== command)
        record.violate('group-keeps-writes', `has not applied ${command} at position ${length - 1}`)
      check(length)
    })
  }

  read(host: SimHost, name: string, timeoutMs: number): Promise<void> {
    return host.call(timeoutMs, async (groups, limit) => {
      const member = await groups.group(name, limit)
      const check = member.record.begin()
      check((await member.replica().read(null, limit)) as number)
    })
  }

  async #operate(host: SimHost, name: string, timeoutMs: number): Promise<void> {
    const random = this.#random
    const group = (await host.call(timeoutMs, (groups, limit) => groups.list({ ...limit, stale: false }))).find((one) => one.name === name)
    const listed = host.list.groups.get(name)
    if (!host.life.alive) return
    if (listed !== undefined && this.#records.of(listed).isDeleted)
      this.#world.fail(new Violation('deleted-group-stays-gone', `${host.name} lists the deleted group ${name}`))
    const hosts = random.shuffle(this.places).slice(0, random.pick(this.#sizes))
    const action = random.pick(
      group === undefined ? ['create', 'create', 'place', 'restore'] : ['move', 'move', 'move', 'resize', 'resize', 'delete', 'restore'],
    )
    this.onOperation(group?.hosts ?? hosts)
    if (action === 'create') return this.create(host, name, hosts, timeoutMs)
    if (action === 'place') return this.create(host, name, undefined, timeoutMs)
    if (action === 'delete') return this.delete(host, name, timeoutMs)
    if (action === 'restore') return this.#restore(host, name, hosts, timeoutMs)
    if (group === undefined) return
    return action === 'resize' ? this.#resize(host, group, hosts.length, timeoutMs) : this.#moveAny(host, group, timeoutMs)
  }

  async #moveAny(host: SimHost, { name, hosts, moves }: GroupInfo, timeoutMs: number): Promise<void> {
    const random = this.#random
    const from = random.pick(hosts)
    const mayShrink = hosts.length === 4
    const free = this.places.filter((place) => mayShrink || place === from || !hosts.includes(place))
    if (moves.length > 0) this.#world.coverage.hit('group moved during a move')
    if (free.length === 0) return
    const to = random.pick(free)
    await this.move(host, name, from, to, timeoutMs)
    if (to !== from && hosts.includes(to)) this.#world.coverage.hit('group moved onto one of its hosts')
  }

  async #resize(host: SimHost, { name, hosts }: GroupInfo, replicas: number, timeoutMs: number): Promise<void> {
    const size = hosts.length
    host.trace('resize', `${name} from ${size} to ${replicas}`)
    await host.call(timeoutMs, (groups, limit) => groups.resize(name, { ...limit, replicas }))
    if (replicas !== size) this.#world.coverage.hit(replicas > size ? 'group grown' : 'group shrunk')
  }

  /** Opens a drained host again before it drains the next, so that groups can still be placed. */
  async #relocate(host: SimHost, timeoutMs: number): Promise<void> {
    if (this.places.some((place) => host.list.isDrained(place))) return this.undrainAll(host, timeoutMs)
    this.onOperation(this.places)
    if (this.#random.bool(0.3)) return this.rebalance(host, timeoutMs)
    const place = this.#random.pick(this.places)
    host.trace('drain', place)
    const hasGroups = (): boolean =>
      [...host.list.groups.values()].some(({ name, votes }) => name !== FAILING && votes.flat().some((member) => member.host === place))
    await host.call(timeoutMs, async (groups, limit) => {
      await groups.list({ ...limit, stale: false })
      const hadGroups = hasGroups()
      // The failing group cannot be moved, so a drain of one of its hosts moves the others, and then throws.
      await groups.drain(place, limit).finally(() => hadGroups && !hasGroups() && this.#world.coverage.hit('host drained'))
    })
  }

  async undrainAll(host: SimHost, timeoutMs: number): Promise<void> {
    for (const place of this.places) {
      if (!host.life.alive || !host.list.isDrained(place)) continue
      host.trace('undrain', place)
      await host.call(timeoutMs, (groups, limit) => groups.undrain(place, limit))
    }
  }

  async rebalance(host: SimHost, timeoutMs: number): Promise<void> {
    host.trace('rebalance', '')
    await host.call(timeoutMs, (groups, limit) => groups.rebalance(limit))
    this.#world.coverage.hit('hosts rebalanced')
  }

  async create(host: SimHost, name: string, hosts: readonly string[] | undefined, timeoutMs: number): Promise<void> {
    const isReused = [...this.#records.byId.values()].some((record) => record.name === name)
    host.trace('create', `${name} on ${hosts?.join() ?? 'the default hosts'}`)
    await host.call(timeoutMs, (groups, limit) => groups.create(name, { ...limit, hosts }))
    this.#world.coverage.hit(isReused ? 'group created again' : 'group created')
  }

  async move(host: SimHost, name: string, from: string, to: string, timeoutMs: number): Promise<void> {
    host.trace('move', `${name} from ${from} to ${to}`)
    await host.call(timeoutMs, (groups, limit) => groups.move(name, { ...limit, from, to }))
    this.#world.coverage.hit(from === to ? 'group moved within its host' : 'group moved')
  }

  async delete(host: SimHost, name: string, timeoutMs: number): Promise<void> {
    host.trace('delete', name)
    await this.#deleting(host, name, () => host.call(timeoutMs, (groups, limit) => groups.delete(name, limit)))
    this.#world.coverage.hit('group deleted')
  }

  async #restore(host: SimHost, name: string, drawn: readonly string[], timeoutMs: number): Promise<void> {
    if (!this.places.includes(host.name)) return
    const hosts = [...new Set([host.name, ...drawn])].slice(0, drawn.length)
    const state = { index: 1 + this.#random.int(50), timeMs: 0, chunks: chunksOf(this.#records.backUp(name)) }
    const restore = { name, host }
    host.trace('restore', `${name} on ${hosts.join()}`)
    this.unfinishedRestores.push(restore)
    await this.#deleting(host, name, () => host.call(timeoutMs, (groups) => groups.restore(name, state, { hosts, timeoutMs })))
    this.unfinishedRestores.splice(this.unfinishedRestores.indexOf(restore), 1)
    this.#world.coverage.hit('group restored')
  }

  /** Marks the group that `call` deletes, unless an earlier call with an unknown outcome has done that. */
  async #deleting(host: SimHost, name: string, call: () => Promise<void>): Promise<void> {
    const before = host.list.groups.get(name)
    await call()
    host.trace('deleted', name)
    if (before?.votes.flat().every(({ id }) => host.retiredByOwnCommands.has(id)) === true) this.#records.of(before).isDeleted = true
  }
}
