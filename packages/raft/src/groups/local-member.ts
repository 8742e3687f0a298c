/** One member of a group on this host, from its opening until it has stopped. */
import { BalsaError, messageOf } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import { StopSignal } from '../member/lifecycle.js'
import type { Timer } from '../ports/clock.js'
import { APPLY_LOOP } from '../replica/apply/apply-loop.js'
import { RECOVERY } from '../replica/apply/recovery.js'
import type { CloseOptions, Replica } from '../replica/replica.js'
import { isShortage } from '../space/disk-space.js'
import { type HostedMember, lastOf, type ListedGroup, stayingIn } from './group-list.js'
import { FIRST_SEGMENT_BYTES, findIncarnation, initialMembers, labelFiles, pathsOf } from './member-files.js'
import type { GroupMemberPorts, HostPorts, OpenedMember } from './ports.js'
import type { SaveTurns } from './save-turns.js'
import type { FileChecks } from './shared-timers.js'

export interface SharedParts extends Pick<GroupMemberPorts, 'settings' | 'mayNameBackups'> {
  readonly fileChecks: FileChecks
  readonly saveTurns: SaveTurns
  /** Called when a member has opened, has got its state, or has stopped. */
  readonly onChange: () => void
  /** Called when a member of this group has changed its role. */
  onRole(group: string): void
  /** Called with the `machineVersion` of each state machine. */
  onMachine(version: number): void
}

/** How long a closing member waits for its state machine's `apply` or `restore`. */
const MACHINE_WAIT_MS = 10_000

function directoryLost(group: string, host: string, directory: string): BalsaError {
  const move = `move(${JSON.stringify(group)}, { from: ${JSON.stringify(host)}, to: ${JSON.stringify(host)} })`
  return new BalsaError('DISK_REPLACED', `${directory} is missing, or is not the directory in which this member has run`, {
    hint: `Put that directory back and restart the host. If it is lost, call ${move}. With replaceLostDisk, a host does that by itself.`,
  })
}

export class LocalMember<Opened extends OpenedMember> {
  readonly group: string
  /** Resolves when the member has opened, or has failed to. Never rejects. */
  readonly started: Promise<unknown>
  /** Resolves when the member has released its files. Never rejects. */
  readonly ended: Promise<void>
  state: 'opening' | 'running' | 'stopped' = 'opening'
  opened: Opened | null = null
  /** The newest replica. It is closed during a repair. */
  replica: Replica | null = null
  /** Why the member has stopped, unless it was closed. */
  error: BalsaError | null = null
  /** Whether its directory is not the one that a current list records. */
  isLost = false
  readonly #id: MemberId
  readonly #ports: HostPorts<Opened>
  readonly #shared: SharedParts
  readonly #stop = new StopSignal()
  #listed: ListedGroup
  #preferred: readonly MemberId[] = []

  constructor(ports: HostPorts<Opened>, shared: SharedParts, group: ListedGroup, member: HostedMember) {
    this.#id = member.id
    this.#ports = ports
    this.#shared = shared
    this.#listed = group
    this.group = group.name
    this.#prefer()
    const opening = this.#open(member)
    this.started = opening.catch(() => undefined)
    this.ended = this.#run(opening)
  }

  update(group: ListedGroup): void {
    if (group === this.#listed) return
    this.#listed = group
    this.#prefer()
  }

  async close(options: CloseOptions): Promise<void> {
    this.#stop.abort()
    let timer: Timer
    const watch = (): Timer =>
      this.#ports.clock.setTimer(MACHINE_WAIT_MS, () => {
        this.#abandonMachine()
        timer = watch()
      })
    timer = watch()
    // Ignore a failure to close: the log has all that was acknowledged.
    await this.opened?.close(options).catch(() => undefined)
    await this.ended
    timer.cancel()
  }

  #abandonMachine(): void {
    if (this.replica?.[APPLY_LOOP].abandon() !== true) return
    const message = `the state machine of the group ${JSON.stringify(this.group)} has not returned from apply or restore; closing without it`
    this.#ports.logger.error({ group: this.group, waitedMs: MACHINE_WAIT_MS }, message)
  }

  /** False while a new member copies the group. A voter that has restarted hides an outdated state by itself. */
  get hasState(): boolean {
    const { replica } = this
    if (replica === null) return false
    const recovery = replica[RECOVERY]
    return recovery.isComplete || (recovery.mayHaveRegressed && replica.status().configuration.voters.includes(replica.id))
  }

  /** The hosts of the voters that this member does not reach, if it has no leader and the rest is no majority. Otherwise empty. */
  get missingHosts(): readonly string[] {
    const { replica } = this
    if (this.state !== 'running' || replica?.leaderId !== null) return []
    const { state, configuration } = replica.status()
    const { members, voters, votersOutgoing } = configuration
    const unreached = (ids: readonly MemberId[]): MemberId[] => ids.filter((id) => replica.peerVersion(id) === null)
    const missing = [voters, votersOutgoing].flatMap((ids) => (2 * unreached(ids).length >= ids.length ? unreached(ids) : []))
    return state === 'running' ? [...new Set(members.flatMap(({ id, name }) => (missing.includes(id) ? name : [])))] : []
  }

  #prefer(): void {
    this.#preferred = this.#listed.votes.flat().map(({ id }) => id)
    this.replica?.preferLeaders(this.#preferred)
  }

  async #run(opening: Promise<Opened>): Promise<void> {
    try {
      const opened = await opening
      this.opened = opened
      this.state = 'running'
      this.#shared.onChange()
      if (this.#stop.aborted) await opened.close({ timeoutMs: 0 })
      this.error = await opened.closed
    } catch (cause) {
      this.error = cause instanceof BalsaError ? cause : new BalsaError('STATE_MACHINE_FAILED', messageOf(cause), { cause })
      const { code, message, hint } = this.error
      const isExpected = this.#stop.aborted || (this.isLost && (this.#ports.replaceLostDisk || this.#isOnItsWayOut))
      if (!isExpected) this.#ports.logger.error({ group: this.group, code, error: message, hint }, 'the group cannot open on this host')
    }
    this.state = 'stopped'
    this.#shared.onChange()
  }

  get #isOnItsWayOut(): boolean {
    return stayingIn(this.#listed).every((succession) => lastOf(succession).id !== this.#id)
  }

  /** After a power cut, the list may still show a member that this host has deleted. So only a current list can say that it is lost. */
  async #missingDirectory(host: string, directory: string): Promise<BalsaError> {
    await this.#ports.listReplica().waitFor('caught-up', { signal: this.#stop })
    const group = this.#ports.list.groups.get(this.group)
    this.isLost = group?.votes.flat().some(({ id }) => id === this.#id) === true
    if (this.isLost) return directoryLost(this.group, host, directory)
    this.#stop.abort()
    return new BalsaError('REMOVED', 'this member of the group was deleted')
  }

  async #open({ id, host, incarnation }: HostedMember): Promise<Opened> {
    const ports = this.#ports
    const { raft, machine } = pathsOf(ports, id)
    if ((await findIncarnation(ports, id)) !== incarnation) throw await this.#missingDirectory(host, raft)
    await labelFiles(ports, this.group, id).catch((error: unknown) => {
      // Ignore a shortage: the next opening writes the file.
      if (!isShortage(error)) throw error
    })
    return ports.openMember({
      group: this.group,
      name: host,
      identity: { clusterId: this.#listed.id, memberId: id },
      members: initialMembers(this.#listed, id),
      directory: raft,
      machineDirectory: machine,
      network: ports.link.network,
      storage: { firstSegmentBytes: FIRST_SEGMENT_BYTES },
      nextFileCheck: this.#shared.fileChecks.forMember(() => (this.replica?.logBytes ?? 0) + (this.replica?.term ?? 0)),
      saveTurn: this.#shared.saveTurns.take,
      settings: this.#shared.settings,
      mayNameBackups: this.#shared.mayNameBackups,
      signal: this.#stop,
      onReplica: (replica) => {
        this.replica = replica
        replica.preferLeaders(this.#preferred)
        replica.on('role', () => this.#shared.onRole(this.group))
        this.#shared.onMachine(replica[APPLY_LOOP].version.own)
        // Ignore the error: the wait fails only if the replica stops.
        if (!this.hasState) replica.waitFor('caught-up').then(this.#shared.onChange, () => undefined)
      },
    })
  }
}
