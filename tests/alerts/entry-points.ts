/** Opens the members of each entry point in this process, behind one interface. They are closed when the test ends. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { StateMachine } from '@balsa/raft'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import type { Member } from '@balsa/server'
import { Host, openStore, Replica, replicate } from 'balsa'
import { MemberCluster } from 'member-cluster'
import { freePorts } from 'test-ports'
import { onTestFinished } from 'vitest'

export interface Node {
  readonly name: string
  write(timeoutMs: number): Promise<unknown>
  isLeader(): boolean | Promise<boolean>
  /** Call it on the leader. */
  handOver(to: string): Promise<unknown>
  metrics(): string | Promise<string>
  close(): Promise<unknown>
}

export const GROUP = 'acme'
/** Long enough for a leader to outlast a test's stalls, and to take a write after it has lost its follower. */
const ELECTION_TIMEOUT_MS = 2000

export const nothing = (): StateMachine<null, null, null> => ({
  apply: (batch) => batch.map(() => null),
  query: () => null,
  snapshot: async function* () {},
  restore: () => Promise.resolve(),
})

export async function temporaryDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-alerts-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  return directory
}

export const scrape = async ({ clientAddress }: Member): Promise<string> => (await fetch(`http://${clientAddress}/metrics`)).text()

export const put = (member: Member, value: string, timeoutMs: number) =>
  member.store.execute(
    { type: 'put', stamp: null, key: Buffer.from('key'), value: Buffer.from(value) },
    { untilMs: performance.now() + timeoutMs },
  )

interface Options {
  readonly id: string
  readonly members: Record<string, string>
  readonly dataDir: string
  readonly electionTimeoutMs: number
  readonly logger: typeof SILENT_LOGGER
}

async function closeAll(all: readonly Pick<Node, 'close'>[]): Promise<void> {
  await Promise.all(all.map((each) => each.close()))
}

async function pair(open: (options: Options) => Promise<Omit<Node, 'name'>>): Promise<Node[]> {
  const root = await temporaryDirectory()
  const [portA, portB] = await freePorts(2)
  const common = { members: { a: `127.0.0.1:${portA}`, b: `127.0.0.1:${portB}` }, electionTimeoutMs: ELECTION_TIMEOUT_MS }
  const nodes = await Promise.all(
    ['a', 'b'].map(async (id) => ({ name: id, ...(await open({ ...common, id, dataDir: join(root, id), logger: SILENT_LOGGER })) })),
  )
  onTestFinished(() => closeAll(nodes))
  return nodes
}

const callsOf = (replica: Awaited<ReturnType<Host<null, null, null>['group']>>) => ({
  write: (timeoutMs: number) => replica.propose(Uint8Array.of(1), { timeoutMs }),
  isLeader: () => replica.role === 'leader',
  handOver: (to: string) => replica.transferLeadership(to),
})

/** Each opens a cluster of two members. */
export const ENTRY_POINTS = {
  balsad: async (): Promise<Node[]> => {
    const cluster = await MemberCluster.start(2, {}, [`--election-timeout=${ELECTION_TIMEOUT_MS}`])
    onTestFinished(() => cluster.close())
    await cluster.ready()
    return cluster.members.map((member) => ({
      name: member.status().name,
      write: (timeoutMs) => put(member, 'value', timeoutMs),
      isLeader: () => member.replica.role === 'leader',
      handOver: () => member.replica.transferLeadership(),
      metrics: () => scrape(member),
      close: () => member.close(),
    }))
  },
  openStore: () =>
    pair(async (options) => {
      const store = await openStore({ ...options, worker: false })
      return {
        write: (deadlineMs) => store.put('key', 'value', { deadlineMs }),
        isLeader: async () => (await store.metrics()).includes('balsa_role{role="leader"} 1'),
        handOver: (to) => store.transferLeadership(to),
        metrics: () => store.metrics(),
        close: () => store.close(),
      }
    }),
  Replica: () =>
    pair(async (options) => {
      const replica = await Replica.open({ ...options, stateMachine: nothing, exactlyOnce: true })
      return { ...callsOf(replica), metrics: () => replica.metrics(), close: () => replica.close() }
    }),
  replicate: () =>
    pair(async (options) => {
      const commands = { add: (state: { n: number }) => (state.n += 1) }
      const counter = await replicate({ ...options, version: 1, initial: { n: 0 }, commands })
      return {
        write: (timeoutMs) => counter.commandsWith({ timeoutMs }).add(),
        isLeader: () => counter.status().role === 'leader',
        handOver: (to) => counter.transferLeadership(to),
        metrics: () => counter.metrics(),
        close: () => counter.close(),
      }
    }),
  /** The calls go to `GROUP`. Closing a node closes only that group, so the list and another group keep their leaders. */
  Host: async (): Promise<Node[]> => {
    const hosts: Host<null, null, null>[] = []
    const created = Promise.withResolvers<unknown>()
    const nodes = await pair(async ({ members, ...options }) => {
      const host = await Host.open({ ...options, hosts: members, stateMachine: nothing, exactlyOnce: true })
      if (hosts.push(host) === 2) created.resolve(Promise.all([host.create(GROUP), host.create('other', { hosts: [options.id] })]))
      await created.promise
      const group = await host.group(GROUP)
      return { ...callsOf(group), metrics: () => host.metrics(), close: () => group.close() }
    })
    onTestFinished(() => closeAll(hosts))
    return nodes
  },
}
