/** A single node that runs the production lifecycle, state machine and request path, with in-memory I/O and a frozen clock. */
import { crc32, NodeRandom } from '@balsa/host'
import { DEFAULT_IDENTITY, soleMember } from '@balsa/host/internal'
import { encodeCommand, KvStateMachine, LARGE_REQUEST_BYTES } from '@balsa/machine/internal'
import { MemoryFileSystem } from '@balsa/raft'
import { DEFAULT_ELECTION_TIMEOUT_MS, Lifecycle, type MemberFront, SILENT_LOGGER } from '@balsa/raft/internal'
import { VERSION } from '@balsa/server'
import { collectGauges, createMemberMetrics, storeSources } from '@balsa/server/internal'
import { type KvReplica, MemberService } from '@balsa/service/internal'
import type { MemberHandle } from '../embedded/managed-store.js'
import { manage } from '../embedded/management.js'
import { MAX_HISTORY_AGE_MS } from '../embedded/store-options.js'
import { SkippingClock } from './skipping-clock.js'

export interface MemoryMember extends MemberHandle {
  readonly clock: SkippingClock
  /** Expires all keys and leases that are due, and resolves when they are gone. */
  expire(): Promise<void>
}

type Front = MemberFront & { readonly replica: KvReplica; readonly service: MemberService }

/** The log segment size. It is small because segments are preallocated, and a test suite opens many stores. */
const SEGMENT_BYTES = 256 * 1024

export async function startMemoryMember(maxTxnOperations: number, wallMs: () => number): Promise<MemoryMember> {
  const [clock, random] = [new SkippingClock('frozen'), new NodeRandom()]
  const { members, ...identity } = soleMember()
  const member = { clock, random, crc32, name: DEFAULT_IDENTITY.name }
  const machine = new KvStateMachine({ clock, crc32 })
  const metrics = createMemberMetrics()
  const lifecycle = new Lifecycle<KvReplica, Front>({
    ...member,
    identity,
    members,
    kind: 'store',
    network: null,
    logger: SILENT_LOGGER,
    fileSystem: new MemoryFileSystem(),
    directory: '/data',
    storage: { segmentBytes: SEGMENT_BYTES },
    reopens: false,
    async open(context) {
      // Set the command limit generously, because the service already enforces the request limit.
      const limits = { maxCommandBytes: 2 * LARGE_REQUEST_BYTES }
      const { maxClusterVersion } = machine
      return (await context.startReplica({ stateMachine: machine, maxClusterVersion, limits, slowness: null })).replica
    },
    serve(replica, context) {
      const settings = {
        clusterId: identity.clusterId,
        version: VERSION,
        maxTxnOperations,
        divergenceCheckMs: null,
        // The clock is frozen, so any wait would last until the test advances it.
        renewalWaitMs: 0,
        maxHistoryAgeMs: MAX_HISTORY_AGE_MS,
      }
      const service = new MemberService({ ...member, ...settings, replica, machine, metrics })
      context.onClose(() => service.close())
      return { replica, service, changeMembership: (changes) => replica.changeMembership(changes) }
    },
  })
  await lifecycle.start()
  const { replica, service } = lifecycle.front
  collectGauges(metrics, storeSources({ clock, replica, machine }, service, wallMs))
  while (!service.readiness.ready || machine.clusterVersion < machine.maxClusterVersion) {
    clock.skip(DEFAULT_ELECTION_TIMEOUT_MS)
    const failure = await Promise.race([lifecycle.stopped, SkippingClock.idle(clock)])
    if (failure) throw failure
  }
  return {
    clock,
    stopped: lifecycle.stopped,
    connect: () => service.connect(),
    // Disable the timeout, which has no meaning on a frozen clock.
    manage: (request) => manage({ ...viewOf(service), metrics }, { ...request, timeoutMs: Infinity }),
    async expire() {
      // Run the timers that are due first. One gives a deadline to the leases whose renewals have paused.
      await SkippingClock.idle(clock)
      do await replica.propose(encodeCommand({ type: 'advance' }))
      while ((machine.advanceAtMs ?? Infinity) <= machine.timeMs)
      // Revoke the leases that have exactly 0 ms left. They would expire 1 ms later, but this clock stands still until the next `advance`.
      for (const lease of leasesEndingNow(machine)) await replica.propose(encodeCommand({ type: 'leaseRevoke', stamp: null, lease }))
    },
    close: () => lifecycle.close(),
  }
}

function* leasesEndingNow(machine: KvStateMachine): Generator<bigint> {
  for (let from = 0n, more = machine.advanceAtMs === machine.timeMs + 1; more;) {
    const page = machine.query({ type: 'leases', from })
    for (const lease of page.leases) {
      if (machine.query({ type: 'lease', lease, withKeys: false, keysFrom: '' }).lease?.remainingMs === 0) yield lease
      from = lease
    }
    more = page.more
  }
}

const viewOf = (service: MemberService): Omit<Parameters<typeof manage>[0], 'metrics'> => ({
  service,
  store: service.store,
  readiness: service.readiness,
  status: () => service.status(),
  isConnected: () => false,
})
