/** Runs hosts on the in-memory ports, with the production lifecycle for the list and for each group. */
import { asMemberId, type Member, type MemberId } from '../base/types.js'
import { LATEST_VERSION } from '../base/version-rules.js'
import { crc32 } from '../log/crc32.js'
import { Lifecycle } from '../member/lifecycle.js'
import type { MemberPorts, ReplicaSettings } from '../member/options.js'
import { changesAtLeader } from '../member/leader-calls.js'
import type { Clock } from '../ports/clock.js'
import type { StateMachine } from '../ports/state-machine.js'
import type { Transport, TransportHandlers } from '../ports/transport.js'
import { retryCall } from '../replica/calls/retry.js'
import type { Replica } from '../replica/replica.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { MemoryNetwork } from '../testing/memory/memory-transport.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { callSettingsOf } from './calls/call-ports.js'
import { GroupHost } from './group-host.js'
import { encodeJson, GroupList, LIST_RESULTS, type ListResult } from './group-list.js'
import { HOST_TIMEOUTS, type OpenedMember } from './ports.js'
import { SharedLink } from './shared-link.js'

/** A command with this byte makes the state machine throw on host a. */
export const POISON = 255
const SILENT = { info: () => undefined, warn: () => undefined, error: () => undefined }

const JSON_VALUES = { encode: encodeJson, decode: (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes)) }

export async function* chunksOf(...values: number[]): AsyncGenerator<Uint8Array> {
  yield Uint8Array.from(values)
}

/** Keeps the first byte of each command. */
export function byteList(test: TestHost): StateMachine<unknown, unknown, number[]> {
  const host = test.name
  let values: number[] = []
  return {
    machineVersion: test.machineVersion,
    apply: (batch) =>
      test.hangsInApply
        ? new Promise(() => undefined)
        : batch.map(({ command: [value = 0] }) => {
            if (value === POISON && host === 'a') throw new Error('a bug in the state machine')
            return values.push(value)
          }),
    query: () => [...values],
    snapshot: () => chunksOf(...values),
    restore: async (chunks) => {
      values = []
      for await (const chunk of chunks) values.push(...chunk)
      if (values.length > 0) await test.afterRestore()
    },
  }
}

interface Running extends OpenedMember {
  readonly replica: Replica
  readonly change: Replica['changeMembership']
}

async function runMember(
  ports: Omit<MemberPorts, 'kind' | 'logger' | 'crc32'>,
  settings: () => ReplicaSettings<unknown, unknown, unknown>,
  onReplica?: (replica: Replica) => void,
): Promise<Running> {
  const lifecycle = new Lifecycle({
    ...ports,
    kind: 'replica',
    logger: SILENT,
    crc32,
    open: async (context) => (await context.startReplica({ ...settings(), core: HOST_TIMEOUTS })).replica,
    serve: (replica) => {
      onReplica?.(replica)
      return { replica, change: changesAtLeader(replica, ports.clock), changeMembership: () => Promise.resolve() }
    },
  })
  await lifecycle.start()
  return {
    get replica() {
      return lifecycle.front.replica
    },
    change: (changes, call) => lifecycle.front.change(changes, call),
    closed: lifecycle.stopped,
    close: async (options) => {
      await Promise.all([lifecycle.front.replica.close(options), lifecycle.close({})])
    },
  }
}

export class TestHost {
  readonly name: string
  id: MemberId
  fileSystem: MemoryFileSystem = new MemoryFileSystem()
  groups!: GroupHost<Running>
  list!: GroupList
  listMember!: Running
  machine = (): StateMachine => byteList(this)
  machineVersion = 1
  hangsInApply = false
  zone: string | undefined
  /** Awaited by a state machine that has read a state. */
  afterRestore = (): Promise<void> => Promise.resolve()
  /** The messages that the host has logged as errors. */
  readonly errors: string[] = []
  readonly #hosts: TestHosts
  /** The memory file system does not list directories. */
  readonly #roots = new Set<string>()
  #kill = (): void => undefined
  #handlers: TransportHandlers | undefined

  constructor(hosts: TestHosts, name: string, id: MemberId) {
    this.#hosts = hosts
    this.name = name
    this.id = id
  }

  async start({ replaceLostDisk = false, maxGroups = 1000, maxClusterVersion = LATEST_VERSION } = {}): Promise<void> {
    const { clock: real, random, network, founders } = this.#hosts
    const { name, id, fileSystem } = this
    let isAlive = true
    let transport: Transport | undefined
    const clock: Clock = {
      now: () => real.now(),
      setTimer: (ms, callback) => real.setTimer(ms, () => isAlive && callback()),
      defer: (callback) => real.defer(() => isAlive && callback()),
    }
    this.#kill = () => {
      isAlive = false
      void transport?.close()
    }
    const makeDirectory = fileSystem.makeDirectory.bind(fileSystem)
    fileSystem.makeDirectory = (path) => makeDirectory(path).then(() => void this.#roots.add(path))
    const [link, list] = [new SharedLink(clock), new GroupList(maxClusterVersion)]
    const ports = { clock, random, fileSystem, crc32, name, directory: '/data', bootId: 'one boot' }
    const own = {
      identity: { clusterId: this.#hosts.clusterId, memberId: id },
      members: founders.some((founder) => founder.id === id) ? founders : [],
      network: link.share({ ...link.network, createTransport: () => (transport = this.#keepHandlers(network.transport(id))) }),
      storage: { segmentBytes: 64 * 1024 },
    }
    const listMember = await runMember({ ...ports, ...own }, () => ({ stateMachine: list, exactlyOnce: LIST_RESULTS, maxClusterVersion }))
    Object.assign(this, { list, listMember })
    this.groups = new GroupHost({
      ...ports,
      ...HOST_TIMEOUTS,
      logger: { ...SILENT, error: (_, message) => void this.errors.push(message) },
      link,
      list,
      listReplica: () => listMember.replica as Replica<ListResult>,
      calls: callSettingsOf({ exactlyOnce: this.#hosts.exactlyOnce, ...this.#hosts.limits }, JSON_VALUES),
      replaceLostDisk,
      maxGroups,
      replicas: this.#hosts.replicas,
      zone: this.zone,
      listFolders: (path) => this.listFolders(path),
      openMember: ({ settings, onReplica, ...member }) =>
        runMember(
          { ...ports, ...member },
          () => ({ ...settings, stateMachine: this.machine(), exactlyOnce: this.#hosts.exactlyOnce, snapshots: { trailingEntries: 0 } }),
          onReplica,
        ),
      removeDirectory: (path) => this.removeFiles(path, fileSystem),
    })
  }

  #keepHandlers(transport: Transport): Transport {
    const start = transport.start.bind(transport)
    transport.start = (handlers) => start((this.#handlers = handlers))
    return transport
  }

  /** Stops gracefully. The other hosts see the connections end, which the memory network does not report. */
  async close(): Promise<void> {
    await this.groups.close()
    await this.listMember.close({ transferLeadership: true })
    for (const other of this.#hosts.all) if (other !== this) other.#handlers?.onPeerState?.(this.id, false)
  }

  /** Stops at once. With `losesPower`, what was not synced is lost. */
  crash(losesPower = true): void {
    this.#kill()
    this.fileSystem.beforeOperation = null
    const survivor = this.fileSystem.fork()
    if (losesPower) survivor.crash()
    this.fileSystem = survivor
  }

  async #directoriesIn(root: string, fileSystem: MemoryFileSystem): Promise<string[]> {
    const withParents = [...this.#roots].flatMap((path) => [path, path.slice(0, path.lastIndexOf('/'))])
    const known = [...new Set(withParents)].filter((path) => path.startsWith(root))
    const present = await Promise.all(known.map((path) => fileSystem.exists(path)))
    return known.filter((_, at) => present[at])
  }

  async listFolders(path: string): Promise<string[]> {
    const names = (await this.files()).flatMap((file) => (file.startsWith(`${path}/`) ? (file.slice(path.length).split('/')[1] ?? []) : []))
    return [...new Set(names)]
  }

  async removeFiles(root: string, fileSystem: MemoryFileSystem = this.fileSystem): Promise<void> {
    for (const directory of await this.#directoriesIn(root, fileSystem)) {
      for (const name of await fileSystem.list(directory)) await fileSystem.remove(`${directory}/${name}`)
      await fileSystem.syncDirectory(directory)
    }
  }

  /** The paths of all files of groups. */
  async files(): Promise<string[]> {
    const directories = await this.#directoriesIn('/data/groups/', this.fileSystem)
    const listed = await Promise.all(directories.map(async (path) => (await this.fileSystem.list(path)).map((name) => `${path}/${name}`)))
    return listed.flat()
  }
}

const memberOf = ({ id, name }: TestHost): Member => ({ id, name, address: name, clientAddress: '' })

export class TestHosts {
  readonly clock: ManualClock = new ManualClock()
  readonly random: SeededRandom
  readonly network: MemoryNetwork
  readonly all: TestHost[]
  clusterId = 1
  readonly founders: readonly Member[]
  exactlyOnce = true
  replicas: number | undefined
  /** The limits of the hosts' clients. */
  limits: Pick<ReplicaSettings<unknown, unknown, unknown>, 'limits' | 'core'> = {}

  constructor(names: string, seed = 1) {
    this.random = new SeededRandom(seed)
    this.network = new MemoryNetwork(this.clock, this.random, { minDelayMs: 1, maxDelayMs: 1 })
    this.all = names.split('').map((name, at) => new TestHost(this, name, asMemberId(at + 1)))
    this.founders = this.all.map(memberOf)
  }

  get limit(): { readonly untilMs: number } {
    return { untilMs: this.clock.now() + 60_000 }
  }

  host(name: string): TestHost {
    return this.all.find((host) => host.name === name) as TestHost
  }

  /** Lets time pass, an event at a time, until `condition` holds. */
  async until(condition: () => boolean | Promise<boolean>): Promise<void> {
    const untilMs = this.clock.now() + 120_000
    while (!(await condition())) {
      if (this.clock.now() > untilMs) throw new Error('the condition did not come true')
      await this.clock.advanceAsync(Math.max(1, (this.clock.nextDueMs ?? 0) - this.clock.now()))
    }
  }

  async run<Value>(work: Promise<Value>): Promise<Value> {
    let isSettled = false
    const settle = (): void => void (isSettled = true)
    work.then(settle, settle)
    await this.until(() => isSettled)
    return work
  }

  async start(): Promise<this> {
    await this.run(Promise.all(this.all.map((host) => host.start())))
    return this
  }

  async replica(host: string, group: string): Promise<Replica> {
    return (await this.run(this.host(host).groups.group(group, this.limit))).replica
  }

  async write(host: string, group: string, value: number): Promise<void> {
    await this.run((await this.replica(host, group)).propose(Uint8Array.of(value), this.limit))
  }

  async read(host: string, group: string): Promise<unknown> {
    const replica = await this.replica(host, group)
    await this.run(replica.waitFor('caught-up', this.limit))
    return replica.query(null)
  }

  /** Admits a host, and does not start it. */
  async add(name: string, through: TestHost): Promise<TestHost> {
    const host = new TestHost(this, name, asMemberId(this.all.length + 1))
    const change = { type: 'add', member: memberOf(host), promote: true, witness: false } as const
    await this.run(retryCall(this.clock, this.limit, (call) => through.listMember.change([change], call)))
    await this.run(through.listMember.replica.waitFor('caught-up', this.limit))
    this.all.push(host)
    return host
  }

  /** Gives a host that has crashed an empty disk and a new id in the list, as `replaceLostDisk` does through the peer port. */
  async replaceDisk(host: TestHost, through: TestHost): Promise<void> {
    const { id } = host
    Object.assign(host, { id: asMemberId(id + 100), fileSystem: new MemoryFileSystem() })
    const change = (call: object) => through.listMember.change([{ type: 'replace', id, member: memberOf(host) }], call)
    await this.run(through.listMember.replica.waitFor('caught-up', this.limit))
    await this.run(retryCall(this.clock, this.limit, change))
  }
}
