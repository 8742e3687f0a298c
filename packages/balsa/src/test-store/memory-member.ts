/** The production replica, state machine and request path as a single node, on in-memory ports and a frozen clock. */
import { crc32, NodeRandom } from '@balsa/host'
import { encodeCommand, KvStateMachine, LARGE_REQUEST_BYTES } from '@balsa/kv'
import { DEFAULT_ELECTION_TIMEOUT_MS, DurableStorage, foundingConfiguration, MemoryFileSystem, MemoryNetwork, Replica } from '@balsa/raft'
import { DEFAULT_IDENTITY, soleMember, VERSION } from '@balsa/server'
import { type KvReplica, MemberService } from '@balsa/service'
import type { MemberHandle } from '../embedded/managed-store.js'
import { manage } from '../embedded/management.js'
import { SkippingClock } from './skipping-clock.js'

export interface MemoryMember extends MemberHandle {
  readonly clock: SkippingClock
  /** Resolves when every key and lease that is due has expired. */
  expire(): Promise<void>
}

/** Segments are preallocated, and a test suite opens many stores. */
const SEGMENT_BYTES = 256 * 1024

export async function startMemoryMember(maxTxnOperations: number): Promise<MemoryMember> {
  const [clock, random] = [new SkippingClock('frozen'), new NodeRandom()]
  const { clusterId, memberId, members } = soleMember()
  const storage = await DurableStorage.open({
    fileSystem: new MemoryFileSystem(),
    directory: '/data',
    crc32,
    identity: { clusterId, memberId },
    incarnation: 1,
    initialConfiguration: foundingConfiguration(members),
    segmentBytes: SEGMENT_BYTES,
  })
  const machine = new KvStateMachine({ clock, crc32 })
  const replica: KvReplica = await Replica.open({
    id: memberId,
    clock,
    random,
    storage,
    transport: new MemoryNetwork(clock, random).transport(memberId),
    stateMachine: machine,
    maxClusterVersion: machine.maxClusterVersion,
    // The service enforces the request limit.
    limits: { maxCommandBytes: 2 * LARGE_REQUEST_BYTES },
    slowness: null,
  })
  const identity = { clusterId, name: DEFAULT_IDENTITY.name, version: VERSION }
  const service = new MemberService({ ...identity, replica, machine, clock, random, crc32, maxTxnOperations, divergenceCheckMs: null })
  while (!service.readiness.ready || machine.clusterVersion < machine.maxClusterVersion) {
    clock.skip(DEFAULT_ELECTION_TIMEOUT_MS)
    const failure = await Promise.race([replica.closed, SkippingClock.idle(clock)])
    if (failure) throw failure
  }
  return {
    clock,
    stopped: replica.closed,
    connect: () => service.connect(),
    // Deadlines mean nothing on a frozen clock.
    manage: (request) => manage(viewOf(service), { ...request, timeoutMs: Infinity }),
    async expire() {
      do await replica.propose(encodeCommand({ type: 'advance' }))
      while ((machine.advanceAtMs ?? Infinity) <= machine.timeMs)
      // A lease normally ends a millisecond after its TTL, which on a frozen clock would never come.
      for (const lease of leasesEndingNow(machine)) await replica.propose(encodeCommand({ type: 'leaseRevoke', stamp: null, lease }))
    },
    async close() {
      service.close()
      await replica.close()
    },
  }
}

function* leasesEndingNow(machine: KvStateMachine): Generator<bigint> {
  for (let from = 0n, more = machine.advanceAtMs === machine.timeMs + 1; more; ) {
    const page = machine.query({ type: 'leases', from })
    for (const lease of page.leases) {
      if (machine.query({ type: 'lease', lease, withKeys: false, keysFrom: '' }).lease?.remainingMs === 0) yield lease
      from = lease
    }
    more = page.more
  }
}

const viewOf = (service: MemberService): Parameters<typeof manage>[0] => ({
  service,
  store: service.store,
  readiness: service.readiness,
  status: () => service.status(),
  isConnected: () => false,
})
