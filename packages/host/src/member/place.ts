/** Connects the decision whether a member bootstraps, joins or restarts (raft/member/bootstrap.ts) to the peer port. */
import type { BootstrapOptions, ClusterView, Discovery, Growth, StartingPoint } from '@balsa/raft/internal'
import { sameAddress } from '../net/same-address.js'
import type { MemberList } from './former-addresses.js'
import { emptyJson, OPENING_JSON, PROBE_TIMEOUT_MS, probePeer, type Probes } from './peer-probes.js'

/** Which cluster and member a process starts as, and what it knows about its peers. */
export interface Place extends StartingPoint {
  readonly name: string
  readonly growth?: Growth | undefined
  readonly discovery?: Discovery
  /** Absent if the options list no members. */
  readonly list?: MemberList | undefined
  /** If present, the member must send nothing to its peers until this resolves to true. */
  readonly awaitMembers?: ((isStopped: () => boolean) => Promise<boolean>) | undefined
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
