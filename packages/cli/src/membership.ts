/** Helpers for the member commands: finding members, building start commands and reporting progress. */
import type { Client } from '@balsa/client'
import { formatAddress, isLocalHost, parseAddress } from '@balsa/host/internal'
import type { MemberDetail, MembersView } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { shellWord } from '@balsa/util/internal'
import { formatId } from '@balsa/server'
import { escapeControl } from '@balsa/server/internal'
import type { Io } from './io.js'
import { UsageError } from './text.js'

/** The default for --wait. It leaves the operator time to start the new member in another terminal. */
export const DEFAULT_WAIT = '10m'
const POLL_MS = 250
/** The minimum interval between progress messages. */
const PROGRESS_INTERVAL_MS = 1000

/** Finds a member by name or ID. Throws MEMBER_UNKNOWN, listing all names, or UsageError if the name is ambiguous. */
export function findMember({ members }: MembersView, text: string): MemberDetail {
  const named = members.filter(({ name }) => name === text)
  const [only, other] = named
  if (only !== undefined && other === undefined) return only
  if (only !== undefined) {
    const ids = named.map(({ id, role, stage }) => `${formatId(id)} (${role}${stage === 'settled' ? '' : `, ${stage}`})`).join(' or ')
    throw new UsageError(`${named.length} members are named ${text}; specify one by ID: ${ids}`)
  }
  const byId = members.find(({ id }) => formatId(id) === text.toLowerCase().padStart(12, '0'))
  if (byId !== undefined) return byId
  // Do not suggest the closest name: n1 and n4 differ by one character, and following the suggestion could remove a healthy member.
  const names = members.map((member) => (member.name === '' ? formatId(member.id) : escapeControl(member.name))).join(', ')
  throw new BalsaError('MEMBER_UNKNOWN', `the cluster has no member ${text}, only ${names}`, {
    hint: 'balsactl member list shows all names and ids.',
  })
}

/** Like `findMember`, but if a member and its replacement have the same name, returns the member that is being replaced. */
export function findReplaced(view: MembersView, text: string): MemberDetail {
  const successors = new Set(view.members.filter(({ name }) => name === text).map(({ replaces }) => replaces))
  const replaced = view.members.find(({ id, name }) => name === text && successors.has(id))
  return replaced ?? findMember(view, text)
}

export const describe = ({ name, id }: Pick<MemberDetail, 'name' | 'id'>): string =>
  name === '' ? formatId(id) : `${escapeControl(name)} (${formatId(id)})`

/** Describes the quorum of `voters` and how many more failures it tolerates, given that `silent` of them are unreachable. */
export function quorumText(voters: number, silent = 0): string {
  const majority = Math.floor(voters / 2) + 1
  const spare = Math.max(0, voters - majority - silent)
  const tolerance =
    silent === 0
      ? `${spare === 0 ? 'none' : spare} may fail`
      : `${silent} ${silent === 1 ? 'is' : 'are'} unreachable, ${spare === 0 ? 'no other' : `${spare} more`} may fail`
  return voters === 1 ? '1 voter, no fault tolerance' : `${voters} voters, quorum ${majority}, ${tolerance}`
}

/** The members that vote now. This excludes learners and joining witnesses, and includes a member that is being replaced. */
export const votersOf = ({ members }: MembersView): readonly MemberDetail[] =>
  members.filter(({ role, stage, replaces }) => role === 'voter' || (role === 'witness' && stage !== 'joining' && replaces === null))

/** Parses and normalizes `host:port`. Throws a UsageError that names the argument. */
export function readPeerAddress(text: string, what: string): string {
  try {
    return formatAddress(parseAddress(text))
  } catch (error) {
    throw new UsageError(`${what}: ${(error as Error).message}`)
  }
}

/** Returns the conventional client address: the first port below the peer port that no other member on the host uses. */
export function usualClientAddress(peerAddress: string, others: readonly Pick<MemberDetail, 'address' | 'clientAddress'>[] = []): string {
  const taken = new Set(others.flatMap(({ address, clientAddress }) => [address, clientAddress]))
  const { host, port: peerPort } = parseAddress(peerAddress)
  let port = peerPort - 1
  while (port > 1 && taken.has(formatAddress({ host, port }))) port -= 1
  return formatAddress({ host, port: Math.max(1, port) })
}

const SECURE_FLAGS =
  '--cert-file CERT --key-file KEY --client-cert-auth --trusted-ca-file CA --peer-cert-file CERT --peer-key-file KEY --peer-trusted-ca-file CA'

const isLocal = (address: string): boolean => isLocalHost(parseAddress(address).host)

export interface StartOptions {
  /** Whether the cluster uses TLS. The command then has placeholders for the certificate files. */
  readonly secure: boolean
  /** The data directory. Default: NAME.balsa */
  readonly dataDir?: string
  /** The flags that point the member at its peers, such as --join. */
  readonly others?: string
}

/** The command that starts a member at its addresses. */
export function startCommand(
  { name, address, clientAddress }: Pick<MemberDetail, 'name' | 'address' | 'clientAddress'>,
  { secure, dataDir = `${name}.balsa`, others }: StartOptions,
): string {
  const scheme = secure ? 'https' : 'http'
  const client = clientAddress === '' ? usualClientAddress(address) : clientAddress
  return [
    'balsad',
    `--name ${name}`,
    `--data-dir ${shellWord(escapeControl(dataDir))}`,
    `--listen-peer-urls ${scheme}://${address}`,
    `--listen-client-urls ${scheme}://${client}`,
    ...(others === undefined ? [] : [others]),
    // Without TLS, balsad needs --insecure to listen beyond loopback.
    ...(secure ? [SECURE_FLAGS] : isLocal(address) && isLocal(client) ? [] : ['--insecure']),
  ].join(' ')
}

/** Returns a warning if `command` uses --insecure. That flag may be wrong: no backup or member list shows if a peer secret is used. */
export const insecureWarning = (command: string): string | null =>
  command.endsWith(' --insecure')
    ? '--insecure opens both ports without authentication. If the cluster uses --peer-secret-file or TLS, pass those flags instead.'
    : null

/**
 * Builds the --join flag for a new member at `address`. Prefers the voters' client addresses to `givenEndpoints`, and avoids loopback
 * addresses if the new member is remote.
 */
export function joinFlag({ members }: MembersView, givenEndpoints: readonly string[], address: string): string {
  const known = members
    .filter(({ role, stage, clientAddress }) => role === 'voter' && stage !== 'leaving' && clientAddress !== '')
    .map(({ clientAddress }) => clientAddress)
  const reached = [known, givenEndpoints].map((endpoints) => endpoints.filter((endpoint) => isLocal(address) || !isLocal(endpoint)))
  const endpoints = [...reached, known, givenEndpoints].find(({ length }) => length > 0) ?? []
  return `--join ${endpoints.slice(0, 3).join(',')}`
}

/** Returns a warning if the cluster would mix loopback and other addresses, otherwise null. */
export function loopbackWarning({ members }: MembersView, joining: Pick<MemberDetail, 'name' | 'address'>): string | null {
  const others = members.filter(({ address }) => address !== '' && isLocal(address) !== isLocal(joining.address))
  if (others.length === 0) return null
  const local = isLocal(joining.address) ? [joining] : others
  const names = local.map(({ name, address }) => `${escapeControl(name)} (${address})`).join(', ')
  return `other machines cannot reach ${names}: loopback addresses work only if all members run on one machine.`
}

/** Describes how far a joining member has caught up. Returns null once it votes. */
export function progressOf(view: MembersView, id: number): string | null {
  const member = view.members.find((candidate) => candidate.id === id)
  if (member === undefined) return 'no longer a member'
  const { name, role, stage, healthy, sending, rounds, lag } = member
  const replaced = member.replaces === null ? null : view.members.find((candidate) => candidate.id === member.replaces)
  if (stage === 'settled' && role !== 'learner') return null
  if (!healthy) return `${escapeControl(name)} is not responding: waiting for it to start`
  if (sending === 'snapshot') return `${escapeControl(name)} is receiving a snapshot`
  const behind = lag === 0 ? 'up to date' : `${lag} entries behind`
  const replacing = replaced === null || replaced === undefined ? '' : `, replacing ${describe(replaced)}`
  return `${escapeControl(name)} is catching up: ${rounds} rounds done, ${behind}${replacing}`
}

/** Prints progress messages to standard error, rate-limited and without consecutive duplicates. */
export class ProgressPrinter {
  readonly #io: Io
  readonly #quiet: boolean
  #last = ''
  #atMs = Number.NEGATIVE_INFINITY

  constructor(io: Io, quiet: boolean) {
    this.#io = io
    this.#quiet = quiet
  }

  print(text: string): void {
    const nowMs = performance.now()
    if (this.#quiet || text === this.#last || nowMs - this.#atMs < PROGRESS_INTERVAL_MS) return
    this.#last = text
    this.#atMs = nowMs
    this.#io.err(`${text}\n`)
  }
}

/** Polls the leader until `remaining` returns null or the time is up. Returns the last view, and what was still outstanding. */
export async function waitUntil(
  client: Pick<Client, 'admin'>,
  remaining: (view: MembersView) => string | null,
  options: { readonly waitMs: number; readonly callMs: number; readonly printer: ProgressPrinter },
): Promise<{ readonly view: MembersView | null; readonly missing: string | null }> {
  const untilMs = performance.now() + options.waitMs
  let view: MembersView | null = null
  for (;;) {
    let missing: string | null
    try {
      view = await client.admin.members({ deadlineMs: options.callMs })
      missing = remaining(view)
    } catch (error) {
      // The leader may change during a membership change, so keep polling until the time is up.
      if (!(error instanceof BalsaError)) throw error
      missing = `the cluster is not responding: ${error.code}`
    }
    if (missing === null || performance.now() >= untilMs) return { view, missing }
    options.printer.print(missing)
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}
