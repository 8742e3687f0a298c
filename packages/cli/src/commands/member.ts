import type { Client, MembershipChanged } from '@balsa/client'
import { sameAddress } from '@balsa/host/internal'
import type { MemberDetail, MembersView } from '@balsa/kv'
import { asMemberId, BalsaError, type Member, type MembershipChange } from '@balsa/raft'
import { formatId } from '@balsa/server'
import { memberNameFault } from '@balsa/server/internal'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import {
  DEFAULT_WAIT,
  describe,
  findMember,
  findReplaced,
  insecureWarning,
  joinFlag,
  loopbackWarning,
  ProgressPrinter,
  progressOf,
  quorumText,
  readPeerAddress,
  startCommand,
  usualClientAddress,
  votersOf,
  waitUntil,
} from '../membership.js'
import { type CommonFlags, type CommonOptions, commonOptions, readDuration, writtenEndpoints } from '../options.js'
import { json, listing } from '../output.js'
import { withClient } from '../store.js'
import { UsageError } from '../text.js'

export interface ChangeFlags extends CommonFlags {
  readonly force?: boolean
  /** False with --no-wait. */
  readonly wait?: boolean | string
}

export interface AddFlags extends ChangeFlags {
  readonly learner?: boolean
  readonly witness?: boolean
  readonly client?: string
}

export interface ReplaceFlags extends ChangeFlags {
  readonly name?: string
  readonly peer?: string
  readonly client?: string
}

export interface UpdateFlags extends ChangeFlags {
  readonly peer?: string
  readonly client?: string
}

/** How long a stopped member may still be reported as healthy: two election timeouts plus a margin. */
const STOP_DETECTION_MS = 5000

/** The context of one command that changes the membership. */
class Change {
  readonly io: Io
  readonly options: CommonOptions
  readonly client: Client
  readonly view: MembersView
  readonly waitMs: number
  readonly forced: boolean
  readonly #path: string

  private constructor(path: string, parts: { io: Io; options: CommonOptions; client: Client; view: MembersView; flags: ChangeFlags }) {
    this.io = parts.io
    this.options = parts.options
    this.client = parts.client
    this.view = parts.view
    this.waitMs = waitOf(parts.flags)
    this.forced = parts.flags.force === true
    this.#path = path
  }

  static run(path: string, flags: ChangeFlags, io: Io, work: (change: Change) => Promise<ExitCode>): Promise<ExitCode> {
    const options = commonOptions(flags, io)
    waitOf(flags)
    return withClient(options, async (client) => {
      const view = await client.admin.members()
      return work(new Change(path, { io, options, client, view, flags }))
    })
  }

  /** Prints a progress message to standard error. */
  say(text: string): void {
    this.io.err(`${text}\n`)
  }

  warn(text: string | null): void {
    if (text !== null) this.say(`Warning: ${text}`)
  }

  async make(change: MembershipChange): Promise<MembershipChanged> {
    if (this.forced) this.say('Forced: skipping the check that a quorum of voters is reachable.')
    try {
      return await this.client.admin.changeMembership([change], { force: this.forced })
    } catch (error) {
      throw withAdvice(error, this.#path, writtenEndpoints(this.options))
    }
  }

  /** Waits until `remaining` returns null, prints progress, and returns the exit code. `final` gives the success message. */
  async finish(
    remaining: (view: MembersView) => string | null,
    result: object,
    final: (view: MembersView | null) => string,
    unfinished: string,
  ): Promise<ExitCode> {
    const { client, waitMs, options, io } = this
    const printer = new ProgressPrinter(io, waitMs === 0)
    const { view, missing } = await waitUntil(client, remaining, { waitMs, callMs: options.timeoutMs, printer })
    const done = missing === null
    const text = done ? final(view) : unfinished
    if (options.output === 'json') await io.out(json({ ...result, done, waitingFor: missing, members: view?.members.map(rowJson) ?? [] }))
    else if (done || waitMs > 0) await io.out(`${text}\n`)
    if (done || waitMs === 0) return EXIT.ok
    io.err(`timed out: ${missing}\n`)
    return EXIT.unreachable
  }
}

function waitOf({ wait }: ChangeFlags): number {
  if (wait === false) return 0
  return readDuration(typeof wait === 'string' ? wait : DEFAULT_WAIT, '--wait')
}

/** Adds a hint that names the command to run next, for the errors that have such a remedy. */
function withAdvice(error: unknown, path: string, endpoints: readonly string[]): unknown {
  if (!(error instanceof BalsaError)) return error
  const list = `balsactl --endpoints ${endpoints.join(',')} member list`
  if (error.code === 'QUORUM_AT_RISK') {
    return new BalsaError(error.code, error.message, {
      hint: `restart or replace the unreachable members first (${list}), or override with: balsactl ${path} --force`,
      cause: error,
    })
  }
  if (error.code === 'MEMBER_EXISTS') {
    const hint = `check the members with: ${list}; after a lost disk, use: balsactl member replace`
    return new BalsaError(error.code, error.message, { hint, cause: error })
  }
  if (error.family === 'unknown')
    return new BalsaError(error.code, error.message, { hint: `check whether it was applied: ${list}`, cause: error })
  return error
}

// --- list ---

const COLUMNS = [
  { title: 'NAME' },
  { title: 'ID' },
  { title: 'ROLE' },
  { title: 'HEALTH' },
  { title: 'LAG', right: true },
  { title: 'PEER ADDRESS' },
  { title: 'CLIENT ADDRESS' },
]

export async function list(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const view = await withClient(options, (client) => client.admin.members())
  const { clusterId, leaderId, term, commitIndex, members } = view
  const value = { clusterId: formatId(clusterId), leaderId: formatId(leaderId), term, commitIndex, members: members.map(rowJson) }
  const rows = members.map((member) => rowOf(member, view))
  await io.out(listing(options.output, COLUMNS, rows, value, tableWidth(io)))
  const voters = votersOf(view)
  const silent = voters.filter(({ healthy }) => !healthy).length
  if (options.output === 'table') io.err(`cluster ${value.clusterId}: ${quorumText(voters.length, silent)}\n`)
  return EXIT.ok
}

function rowOf(member: MemberDetail, view: MembersView): readonly string[] {
  const { name, id, address, clientAddress, lag } = member
  return [name, formatId(id), roleText(member, view), healthText(member), String(lag), address, clientAddress]
}

/** Formats the role. The leader gets a star, as in `status`: unlike colour, a star survives a pipe and suits colour-blind users. */
function roleText({ id, role, stage, replaces, rounds }: MemberDetail, view: MembersView): string {
  if (id === view.leaderId) return 'leader *'
  if (stage === 'settled') return role
  if (stage === 'leaving') return `${role} (leaving)`
  const replaced = view.members.find((member) => member.id === replaces)
  const into = replaced === undefined ? 'joining' : `for ${replaced.name}`
  return `${role} (${into}, round ${rounds})`
}

function healthText({ healthy, stalled, heardMsAgo, sending }: MemberDetail): string {
  if (stalled) return 'disk stalled'
  if (!healthy) return heardMsAgo === 0 ? 'silent' : `silent for ${Math.max(1, Math.round(heardMsAgo / 1000))} s`
  return sending === 'snapshot' ? 'receives a snapshot' : 'healthy'
}

const rowJson = ({ id, replaces, ...member }: MemberDetail): object => ({
  id: formatId(id),
  ...member,
  replaces: replaces === null ? null : formatId(replaces),
})

// --- changes ---

/** The ID of the added member, and a log index at which it is in the configuration. */
interface AddedMember {
  readonly id: number
  readonly index: number
}

export const add = (name: string, peer: string, flags: AddFlags, io: Io): Promise<ExitCode> =>
  Change.run('member add', flags, io, async (change) => {
    checkName(name)
    if (flags.learner === true && flags.witness === true)
      throw new UsageError('--learner and --witness cannot be combined: a witness votes')
    const address = readPeerAddress(peer, 'PEER_ADDRESS')
    const { view } = change
    const waiting = view.members.find((other) => other.name === name && sameAddress(other.address, address) && wasAdded(other, flags))
    const others = view.members.filter((other) => other !== waiting)
    const clientAddress = flags.client === undefined ? defaultClient(change, address, others) : readPeerAddress(flags.client, '--client')
    const member: Member = { id: asMemberId(0), name, address, clientAddress }
    const { id, index } = waiting === undefined ? await beginAdding(change, member, flags) : resumeAdding(change, waiting)
    const command = joinCommand(change, member, view)
    const introduction = `${describe({ name, id })} was added. Start it on its machine, with an empty data directory:`
    // Print no start command for a member that already votes: it has been started, and must not restart on an empty directory.
    if (waiting === undefined || waiting.stage === 'joining' || waiting.role === 'learner')
      await printCommand(change, command, introduction)
    const done = flags.learner === true ? (seen: MembersView) => learnerProgress(seen, id) : (seen: MembersView) => progressOf(seen, id)
    return change.finish(
      done,
      { id: formatId(id), name, address, index, command },
      (seen) => (flags.learner === true ? `${name} is a learner and has caught up` : `${name} is a ${roleIn(seen, id)} now`),
      `${name} was added and continues to catch up in the background`,
    )
  })

/**
 * Whether an earlier, equivalent `member add` created this member. An unreachable voter does not count: it may have lost its disk, which
 * needs `member replace`.
 */
const wasAdded = ({ stage, role, healthy }: MemberDetail, { learner = false }: AddFlags): boolean =>
  (stage === 'joining' && !learner) || (stage === 'settled' && (role === 'learner') === learner && (learner || healthy))

async function beginAdding(change: Change, member: Member, { learner, witness = false }: AddFlags): Promise<AddedMember> {
  const { name } = member
  const becomes = witness ? 'witness (votes, stores no data)' : 'voter'
  change.say(
    learner === true
      ? `${name} joins as a learner: it replicates data but does not vote. To promote it: balsactl member promote ${name}.`
      : `${name} joins as a learner and becomes a ${becomes} automatically once it has caught up. Afterwards: ${quorumText(votersOf(change.view).length + 1)}.`,
  )
  change.warn(loopbackWarning(change.view, member))
  const { index, ids } = await change.make({ type: 'add', member, promote: learner !== true, witness })
  return { id: ids[0] ?? 0, index }
}

/** Resumes an earlier `member add`, for example because the user lost its output. */
function resumeAdding(change: Change, waiting: MemberDetail): AddedMember {
  change.say(`${describe(waiting)} was already added. To cancel: balsactl member remove ${formatId(waiting.id)}`)
  return { id: waiting.id, index: change.view.commitIndex }
}

export const replace = (which: string, flags: ReplaceFlags, io: Io): Promise<ExitCode> =>
  Change.run('member replace', flags, io, async (change) => {
    const { view } = change
    const old = findReplaced(view, which)
    if (old.role === 'learner')
      throw new BalsaError('INVALID', `${describe(old)} is a learner; only voting members can be replaced`, {
        hint: `balsactl member remove ${formatId(old.id)} && balsactl member add ${old.name} ${old.address} --learner`,
      })
    const pending = view.members.find(({ replaces }) => replaces === old.id)
    const name = flags.name ?? pending?.name ?? old.name
    checkName(name)
    const address = flags.peer === undefined ? (pending?.address ?? old.address) : readPeerAddress(flags.peer, '--peer')
    const clientAddress = clientFor(flags, address, pending ?? old, change)
    const member: Member = { id: asMemberId(0), name, address, clientAddress }
    const others = { ...view, members: view.members.filter(({ id }) => id !== old.id && id !== pending?.id) }
    const { id, index } =
      pending === undefined ? await beginReplacing(change, old, member, others) : resumeReplacing(change, old, member, pending)
    const command = joinCommand(change, member, others)
    await printCommand(change, command, `${describe({ name, id })} was added. Start it with an empty data directory:`)
    return change.finish(
      (seen) => progressOf(seen, id) ?? (seen.members.some((other) => other.id === old.id) ? `${describe(old)} is leaving` : null),
      { id: formatId(id), name, address, replaced: formatId(old.id), index, command },
      () => `${describe({ name, id })} has replaced ${formatId(old.id)}`,
      `${name} has not caught up yet; the replacement continues in the background`,
    )
  })

async function beginReplacing(change: Change, old: MemberDetail, member: Member, others: MembersView): Promise<AddedMember> {
  const { name, address } = member
  if (sameAddress(address, old.address)) await requireStopped(change, old)
  change.say(
    `A new ${name} joins as a learner and atomically replaces ${describe(old)} once it has caught up. Unchanged: ${quorumText(votersOf(change.view).length)}. The old ID is never reused.`,
  )
  if (sameAddress(address, old.address)) change.say(`Both have the address ${address}: the old process must be stopped.`)
  change.warn(loopbackWarning(others, member))
  const { index, ids } = await change.make({ type: 'replace', id: asMemberId(old.id), member })
  return { id: ids[0] ?? 0, index }
}

/** Throws if the old member still runs at its replacement's address. This often means that the user repeated a finished replacement. */
async function requireStopped({ client, io, options, forced }: Change, { id, name, address }: MemberDetail): Promise<void> {
  if (forced) return
  const runs = (view: MembersView) => (view.members.some((member) => member.id === id && member.healthy) ? 'it runs' : null)
  // A member that has just stopped is still reported as healthy for a moment.
  const { view } = await waitUntil(client, runs, {
    waitMs: STOP_DETECTION_MS,
    callMs: options.timeoutMs,
    printer: new ProgressPrinter(io, true),
  })
  if (view === null || runs(view) === null) return
  throw new BalsaError('INVALID', `${describe({ id, name })} is still running at the address of its replacement, ${address}`, {
    hint: 'If you have just replaced it, nothing more is needed. Otherwise stop it first, or pass another --peer.',
  })
}

/** Resumes an earlier `member replace`. Throws MEMBERSHIP_PENDING if the pending replacement has a different name or address. */
function resumeReplacing(change: Change, old: MemberDetail, member: Member, pending: MemberDetail): AddedMember {
  const undo = `balsactl member remove ${formatId(pending.id)}`
  const description = `${describe(pending)} at ${pending.address} is already replacing ${describe(old)}`
  if (member.name !== pending.name || !sameAddress(member.address, pending.address))
    throw new BalsaError('MEMBERSHIP_PENDING', description, { hint: `Cancel that replacement first: ${undo}` })
  change.say(`${description}. To cancel: ${undo}`)
  return { id: pending.id, index: change.view.commitIndex }
}

/** Throws INVALID unless `condition` holds. Call it before printing the plan of a change that the cluster might refuse. */
function requireValid(condition: boolean, reason: string): void {
  if (!condition) throw new BalsaError('INVALID', reason, { hint: 'balsactl member list shows who votes.' })
}

export const remove = (which: string, flags: ChangeFlags, io: Io): Promise<ExitCode> =>
  Change.run('member remove', flags, io, async (change) => {
    const member = findMember(change.view, which)
    const voters = votersOf(change.view).filter(({ id }) => id !== member.id).length
    requireValid(voters > 0, 'the cluster would have no voters left')
    const first = member.id === change.view.leaderId ? 'Leadership is transferred first. ' : ''
    change.say(`Removing ${describe(member)}; its ID is never reused. ${first}Afterwards: ${quorumText(voters)}.`)
    const { index } = await change.make({ type: 'remove', id: asMemberId(member.id) })
    return change.finish(
      (seen) => (seen.members.some(({ id }) => id === member.id) ? `${describe(member)} is leaving` : null),
      { id: formatId(member.id), name: member.name, index },
      () => `${describe(member)} is removed: its process exits, and you can delete its data directory`,
      `${describe(member)} is still a member; the removal continues in the background`,
    )
  })

export const promote = (which: string, flags: ChangeFlags, io: Io): Promise<ExitCode> =>
  Change.run('member promote', flags, io, async (change) => {
    const member = findMember(change.view, which)
    requireValid(member.role === 'learner', `${describe(member)} is a ${member.role} already`)
    change.say(`Promoting ${describe(member)} once it has caught up. Afterwards: ${quorumText(votersOf(change.view).length + 1)}.`)
    const { index } = await promoteWhenReady(change, member)
    return change.finish(
      (seen) => progressOf(seen, member.id),
      { id: formatId(member.id), name: member.name, index },
      (seen) => `${member.name} is a ${roleIn(seen, member.id)} now`,
      `${member.name} does not vote yet`,
    )
  })

/** Retries the promotion while the learner lags, for up to --wait. */
async function promoteWhenReady(change: Change, member: MemberDetail): Promise<MembershipChanged> {
  const untilMs = performance.now() + change.waitMs
  const printer = new ProgressPrinter(change.io, false)
  for (;;) {
    try {
      return await change.make({ type: 'promote', id: asMemberId(member.id) })
    } catch (error) {
      const behind = error instanceof BalsaError && (error.code === 'UNAVAILABLE' || error.code === 'DEADLINE')
      if (!behind) throw error
      // Ask for the learner's progress, because the last error may come from another endpoint and say nothing about the learner.
      const view = await change.client.admin.members().catch(() => null)
      const missing = (view === null ? null : learnerProgress(view, member.id)) ?? error.message
      if (performance.now() >= untilMs) throw new BalsaError(error.code, missing, { cause: error })
      printer.print(missing)
    }
  }
}

export const demote = (which: string, flags: ChangeFlags, io: Io): Promise<ExitCode> =>
  Change.run('member demote', flags, io, async (change) => {
    const member = findMember(change.view, which)
    const voters = votersOf(change.view).filter(({ id }) => id !== member.id).length
    requireValid(member.role !== 'learner', `${describe(member)} is a learner already`)
    requireValid(member.role !== 'witness', `${describe(member)} is a witness and cannot become a learner: remove it instead`)
    requireValid(voters > 0, 'the cluster would have no voters left')
    const first = member.id === change.view.leaderId ? 'Leadership is transferred first. ' : ''
    change.say(`${describe(member)} keeps its data and stops voting. ${first}Afterwards: ${quorumText(voters)}.`)
    const { index } = await change.make({ type: 'demote', id: asMemberId(member.id) })
    return change.finish(
      (seen) => (roleIn(seen, member.id) === 'learner' ? null : `${describe(member)} still votes`),
      { id: formatId(member.id), name: member.name, index },
      () => `${member.name} is a learner now`,
      `${member.name} still votes; the change continues in the background`,
    )
  })

export const update = (which: string, flags: UpdateFlags, io: Io): Promise<ExitCode> =>
  Change.run('member update', flags, io, async (change) => {
    if (flags.peer === undefined && flags.client === undefined) throw new UsageError('specify --peer or --client')
    const member = findMember(change.view, which)
    const address = flags.peer === undefined ? member.address : readPeerAddress(flags.peer, '--peer')
    const clientAddress = flags.client === undefined ? member.clientAddress : readPeerAddress(flags.client, '--client')
    change.say(`Setting the peer address of ${describe(member)} to ${address}.`)
    const { index } = await change.make({
      type: 'update',
      member: { id: asMemberId(member.id), name: member.name, address, clientAddress },
    })
    return change.finish(
      (seen) => (seen.members.find(({ id }) => id === member.id)?.address === address ? null : 'the old address is still in use'),
      { id: formatId(member.id), name: member.name, address, clientAddress, index },
      () => `${member.name} is at ${address} now`,
      'the change has not taken effect yet',
    )
  })

const roleIn = (view: MembersView | null, id: number): string => view?.members.find((member) => member.id === id)?.role ?? 'member'

/** For a member added with --learner: describes its progress, or returns null once it is healthy and replicating normally. */
function learnerProgress(view: MembersView, id: number): string | null {
  const member = view.members.find((candidate) => candidate.id === id)
  if (member?.healthy === true && member.sending === 'replicate') return null
  return progressOf(view, id) ?? 'no longer a learner'
}

/** Whether no member has a client port. Every `balsad` has one, so the members then run inside an application. */
const isEmbedded = ({ options, view }: Change): boolean =>
  options.secret !== undefined && view.members.every(({ clientAddress }) => clientAddress === '')

const defaultClient = (change: Change, address: string, others: readonly MemberDetail[]): string =>
  isEmbedded(change) ? '' : usualClientAddress(address, others)

function clientFor(flags: ReplaceFlags, address: string, old: MemberDetail, change: Change): string {
  if (flags.client !== undefined) return readPeerAddress(flags.client, '--client')
  return sameAddress(address, old.address) && old.clientAddress !== ''
    ? old.clientAddress
    : defaultClient(change, address, change.view.members)
}

function checkName(name: string): void {
  const fault = memberNameFault(name)
  if (fault !== null) throw new UsageError(`the name must be ${fault}`)
}

/** Returns the `balsad` command or the `openStore` call that starts `member` and makes it join the cluster of `others`. */
function joinCommand(change: Change, member: Member, others: MembersView): string {
  const { secure, endpoints } = change.options
  if (!isEmbedded(change)) return startCommand(member, { secure, others: joinFlag(others, endpoints, member.address) })
  const members = Object.fromEntries([...others.members, member].map(({ name, address }) => [name, address]))
  return `openStore({ dataDir, secret, join: true, id: ${JSON.stringify(member.name)}, members: ${JSON.stringify(members)} })`
}

/** Prints only the start command to standard output, so that a script can capture it. The explanations go to standard error. */
async function printCommand(change: Change, command: string, introduction: string): Promise<void> {
  change.say(introduction)
  if (change.options.output === 'json') change.say(command)
  else await change.io.out(`${command}\n`)
  change.warn(insecureWarning(command))
  if (change.waitMs > 0) change.say('Waiting until it has caught up. Ctrl-C stops waiting but does not cancel the change.')
}
