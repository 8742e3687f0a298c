import type { CoreOptions } from '@balsa/raft'
import { type MeasureOptions, MeasuredCluster } from './measured-cluster.js'

const WRITERS = 2
const WARM_UP_MS = 200
/** How long to keep measuring after the fault. This exceeds any expected write gap. */
const AFTER_FAULT_MS = 1500

type Settle = Pick<MeasureOptions, 'settle'>

/** The effect of a leader change on writers. */
export interface GapReport {
  /** The longest time in which no client's write was acknowledged. */
  readonly gapMs: number
  /** Whether another member is now the leader. */
  readonly moved: boolean
}

export type LeadershipEnd = 'transfer' | 'stop' | 'kill'

/**
 * Measures the write gap when leadership is transferred, or the leader stops gracefully or is killed. The seed chooses three or five
 * members.
 */
export async function measureGap(
  seed: number,
  how: LeadershipEnd,
  options: Settle & { readonly core?: Omit<CoreOptions, 'id' | 'random'> } = {},
): Promise<GapReport> {
  const cluster = new MeasuredCluster(seed, { size: seed % 2 === 0 ? 3 : 5, ...options })
  const { world } = cluster
  const first = await cluster.elected()
  cluster.startWriters(WRITERS)
  await world.run(world.nowMs + WARM_UP_MS + world.random.next() * 100)
  const beganMs = world.nowMs
  const { replica } = first.life ?? {}
  world.scheduler.unsettled = true
  if (how === 'kill') world.crash(first, 'measured')
  else if (how === 'stop') replica?.close({ transferLeadership: true }).catch(() => undefined)
  else replica?.transferLeadership().catch(() => undefined)
  await world.run(beganMs + AFTER_FAULT_MS)
  const gapMs = cluster.longestGapMs(beganMs)
  const moved = cluster.leader !== null && cluster.leader !== first
  cluster.stop()
  return { gapMs, moved }
}

/** The election activity of an idle cluster. */
export interface IdleReport {
  /** The number of leaders elected after the first. */
  readonly elections: number
  /** The number of pre-vote campaigns. */
  readonly preVotes: number
}

/** A bad network: 5 % of all messages lost, and a delay with an exponential tail of 20 ms on average. No connection breaks. */
const LOSSY_NETWORK = { delayMs: 1, tailMs: 20, lossRate: 0.05, closeHints: false } as const

/** Runs an idle cluster on a lossy network, where every election is unnecessary. The seed chooses three or five members. */
export async function measureIdle(
  seed: number,
  minutes: number,
  options: Settle & { readonly core?: Omit<CoreOptions, 'id' | 'random'> } = {},
): Promise<IdleReport> {
  const cluster = new MeasuredCluster(seed, { size: seed % 2 === 0 ? 3 : 5, network: LOSSY_NETWORK, ...options })
  const { world } = cluster
  let elections = 0
  let preVotes = 0
  await cluster.elected()
  for (const { life } of world.members) {
    life?.replica?.on('role', ({ role }) => {
      if (role === 'leader') elections++
      if (role === 'preCandidate') preVotes++
    })
  }
  await world.run(world.nowMs + minutes * 60_000)
  return { elections, preVotes }
}
