/** Once a second, probes the listed peers that may be in another cluster. rivals.ts evaluates their responses. */
import type { Timer } from '../ports/clock.js'
import type { Configuration, Identity } from '../base/types.js'
import type { Peer } from './bootstrap-decision.js'
import { growthChanges } from './growth.js'
import type { Discovery, MemberPorts } from './options.js'
import { recordRivals, rivalError } from './rival-record.js'
import { isLastVoter, isProvisional, verdictOf, peersToProbe, type OwnCluster, type RivalVerdict } from './rivals.js'

const INTERVAL_MS = 1000
/** A peer that connected from another cluster stops this member after this many failed probes. One could be just a port reopening. */
const SILENT_PROBES = 2

type Ports = MemberPorts & { readonly discovery: Discovery }

export class RivalWatch {
  readonly #ports: Ports
  readonly #ownCluster: () => OwnCluster
  /** For each peer that has connected from another cluster: how many probes it has missed since. */
  readonly #callers = new Map<string, { silences: number }>()
  /** The names of the peers that responded to their last probe. */
  #responding: readonly string[] = []
  #timer: Timer | null = null
  #onVerdict: ((verdict: RivalVerdict) => void) | null = null

  constructor(ports: Ports, ownCluster: () => OwnCluster) {
    this.#ports = ports
    this.#ownCluster = ownCluster
  }

  /** Whether this member stops if it finds another cluster. */
  get yields(): boolean {
    return isProvisional(this.#ports, this.#ownCluster().configuration)
  }

  /** Whether this member could serve without the listed peers. It must then probe them before it serves. */
  get servesAlone(): boolean {
    return this.yields || isLastVoter(this.#ports, this.#ownCluster().configuration)
  }

  /** Starts probing. Calls `onVerdict` at most once. */
  start(onVerdict: (verdict: RivalVerdict) => void): void {
    this.#onVerdict = onVerdict
    this.#schedule(INTERVAL_MS)
  }

  readonly stop = (): void => {
    this.#onVerdict = null
    this.#timer?.cancel()
    this.#timer = null
  }

  /**
   * Called when the transport refuses a member of another cluster. If probes fail, as with a one-way firewall,
   * this is the only sign of that cluster. The call is ignored unless the cluster's id is the one that this member list would bootstrap.
   */
  onForeignHello({ clusterId, memberId }: Identity): void {
    const { growth, members } = this.#ports
    const name = members.find(({ id }) => id === memberId)?.name
    if (clusterId !== growth?.listedClusterId || name === undefined || this.#callers.has(name) || !this.yields) return
    // If a peer that can be probed falls silent, it has closed its port, perhaps to join this cluster. Otherwise it connects again.
    if (!this.#responding.includes(name)) this.#callers.set(name, { silences: 0 })
    if (this.#timer !== null) this.#schedule(0)
  }

  async check(): Promise<RivalVerdict | null> {
    const ports = this.#ports
    const callers = new Map(this.#callers)
    const peers = await probe(ports, this.#ownCluster())
    const verdict = verdictOf(ports, this.#ownCluster(), peers)
    this.#responding = peers.flatMap(({ name, state }) => (state?.type === 'unreachable' ? [] : name))
    for (const { name, state } of peers) {
      const caller = callers.get(name)
      if (caller === undefined) continue
      if (state?.type === 'unreachable') caller.silences++
      else this.#callers.delete(name)
    }
    const silent = ports.discovery.peers.filter(({ name }) => (this.#callers.get(name)?.silences ?? 0) >= SILENT_PROBES)
    return verdict ?? (silent.length > 0 && this.yields ? { type: 'rival', peers: silent } : null)
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#ports.clock.setTimer(delayMs, () => {
      this.#timer = null
      void this.check().then((verdict) => this.#checked(verdict))
    })
  }

  #checked(verdict: RivalVerdict | null): void {
    if (this.#onVerdict === null) return
    if (verdict === null) this.#schedule(INTERVAL_MS)
    else this.#onVerdict(verdict)
  }
}

const probe = (ports: Ports, ownCluster: OwnCluster): Promise<readonly Peer[]> =>
  Promise.all(peersToProbe(ports, ownCluster).map(async (peer) => ({ ...peer, state: await ports.discovery.probe(peer.address) })))

/** Throws IDENTITY_MISMATCH if this member is about to grow into a cluster, but a listed peer already belongs to another one. */
export async function refuseRivals({ discovery, ...rest }: MemberPorts, configuration: Configuration): Promise<void> {
  if (discovery === undefined || growthChanges(rest, configuration).length === 0) return
  const ports = { ...rest, discovery }
  const verdict = await new RivalWatch(ports, () => ({ configuration, established: true, hasMet: () => false })).check()
  if (verdict?.type !== 'rival') return
  await recordRivals(ports, verdict.peers)
  throw rivalError(ports.directory, verdict.peers)
}
