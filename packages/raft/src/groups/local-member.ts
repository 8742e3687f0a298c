/** One member of a group on this host, from its opening until it has stopped. */
import { BalsaError, messageOf } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import { StopSignal } from '../member/lifecycle.js'
import type { CloseOptions, Replica } from '../replica/replica.js'
import type { HostedMember, ListedGroup } from './group-list.js'
import { FIRST_SEGMENT_BYTES, findIncarnation, initialMembers, pathsOf } from './member-files.js'
import type { GroupMemberPorts, HostPorts, OpenedMember } from './ports.js'
import type { FileChecks } from './shared-timers.js'

export interface SharedParts {
  readonly settings: GroupMemberPorts['settings']
  readonly fileChecks: FileChecks
  /** Called when a member has opened or stopped. */
  onChange(): void
}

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
  /** Whether its directory is not the recorded one. */
  isLost = false
  readonly #ports: HostPorts<Opened>
  readonly #shared: SharedParts
  readonly #stop = new StopSignal()
  #listed: ListedGroup
  #preferred: readonly MemberId[] = []

  constructor(ports: HostPorts<Opened>, shared: SharedParts, group: ListedGroup, member: HostedMember) {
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
    // Ignore a failure to close: the log has all that was acknowledged.
    await this.opened?.close(options).catch(() => undefined)
    await this.ended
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
      const isExpected = this.#stop.aborted || (this.isLost && this.#ports.replaceLostDisk)
      if (!isExpected) this.#ports.logger.error({ group: this.group, code, error: message, hint }, 'the group cannot open on this host')
    }
    this.state = 'stopped'
    this.#shared.onChange()
  }

  async #open({ id, host, incarnation }: HostedMember): Promise<Opened> {
    const ports = this.#ports
    const { raft, machine } = pathsOf(ports, id)
    this.isLost = (await findIncarnation(ports, id)) !== incarnation
    if (this.isLost) throw directoryLost(this.group, host, raft)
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
      settings: this.#shared.settings,
      signal: this.#stop,
      onReplica: (replica) => {
        this.replica = replica
        replica.preferLeaders(this.#preferred)
      },
    })
  }
}
