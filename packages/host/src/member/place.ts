/** Connects the decision whether a member bootstraps, joins or restarts (raft/member/bootstrap.ts) to the peer port. */
import type { Member } from '@balsa/raft'
import {
  awaitMembers,
  type BootstrapOptions,
  type ClusterView,
  type Discovery,
  findStartingPoint,
  type Growth,
  type Obstacle,
  type StartingPoint,
} from '@balsa/raft/internal'
import { sameAddress } from '../net/same-address.js'
import { emptyJson, OPENING_JSON, PROBE_TIMEOUT_MS, probePeer, type Probes } from './peer-probes.js'

export interface MemberList {
  readonly members: readonly Member[]
  /** Every peer address in the options, this member's included. */
  readonly addresses: readonly string[]
}

/** Which cluster and member a process starts as, and what it knows about its peers. */
export interface Place extends StartingPoint {
  readonly name: string
  readonly growth?: Growth | undefined
  readonly discovery?: Discovery
  /** Absent if the options list no members. */
  readonly list?: MemberList | undefined
  /** The peer addresses that the members named by `--join` dial. They count as given, like those of a list. */
  readonly joinedAddresses?: readonly string[]
  /** Whether the member keeps its options while its cluster grows, as `balsad` does with etcd's flags. */
  readonly keepsOptions?: boolean
  /** Called if the member dials no address in its log. */
  readonly onObstacle?: (obstacle: Obstacle) => void
  /** If present, the member must send nothing to its peers until this resolves. */
  readonly awaitMembers?: ((isStopped: () => boolean) => Promise<void>) | undefined
}

type Search = Omit<BootstrapOptions, 'probe' | 'sameAddress' | 'answerProbes' | 'announceData'>

/** Completes an entry point's settings with the probes. A member without `probes` reaches no peer, and answers none. */
export function planSearch(search: Search, { getMembers, answerProbes }: Partial<Probes>): BootstrapOptions & Discovery {
  const answer = async (body: object) => answerProbes?.(body) ?? (() => Promise.resolve())
  const views = new Map<string, ClusterView>()
  return {
    ...search,
    sameAddress,
    views,
    probe: async (address) => {
      const state = await probePeer(getMembers?.(address, PROBE_TIMEOUT_MS) ?? Promise.reject(new Error('socket hang up')))
      if (state.type === 'running') views.set(address, state)
      return state
    },
    answerProbes: () => answer(emptyJson(search.initial.clusterId, search.joins)),
    announceData: () => answer(OPENING_JSON),
  }
}

/**
 * Like `findStartingPoint`, but a member of a new cluster starts before it has heard from all others, and stays silent until it has.
 * `onWaiting` gets the reason meanwhile. A plan with a wait of its own, or with a replacement, waits before the member starts.
 */
export async function findStartOrDefer(
  plan: BootstrapOptions,
  onWaiting: (reason: string) => void,
): Promise<StartingPoint & Pick<Place, 'awaitMembers'>> {
  if (plan.waitForAllMs !== undefined || plan.replacementId !== undefined) return findStartingPoint(plan)
  let wait: Place['awaitMembers']
  const onWaitDeferred = (): void => {
    wait = (isStopped) => awaitMembers({ ...plan, onWaiting }, isStopped)
  }
  return { ...(await findStartingPoint({ ...plan, onWaitDeferred })), awaitMembers: wait }
}
