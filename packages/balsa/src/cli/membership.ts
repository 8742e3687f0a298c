/** What the member commands share: who is meant, what a change means, and how far it is. */
import type { Client } from '@balsa/client'
import { formatAddress, isLocalHost, parseAddress } from '@balsa/host'
import type { MemberDetail, MembersView } from '@balsa/kv'
import { BalsaError, shellWord } from '@balsa/raft'
import { escapeControl, formatId } from '@balsa/server'
import type { Io } from './io.js'
import { UsageError } from './text.js'

/** How long commands that wait do so, unless told otherwise: long enough for somebody to start a process in another terminal. */
export const DEFAULT_WAIT = '10m'
const POLL_MS = 250
/** The same news is not told again, and not more often than this. */
const NEWS_EVERY_MS = 1000

/** A member by name or id. Throws MEMBER_UNKNOWN with all names; UsageError when two members have the name. */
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
  // Never the nearest: n1 is as near to n4 as can be, and whoever follows such advice at night removes a member that works.
  const names = members.map((member) => (member.name === '' ? formatId(member.id) : escapeControl(member.name))).join(', ')
  throw new BalsaError('MEMBER_UNKNOWN', `the cluster has no member ${text}, only ${names}`, {
    hint: 'balsactl member list shows all names and ids.',
  })
}

/** As `findMember`, for who is to be replaced: not the new member that has joined for that under the same name. */
export function findReplaced(view: MembersView, text: string): MemberDetail {
  const successors = new Set(view.members.filter(({ name }) => name === text).map(({ replaces }) => replaces))
  const replaced = view.members.find(({ id, name }) => name === text && successors.has(id))
  return replaced ?? findMember(view, text)
}

export const describe = ({ name, id }: Pick<MemberDetail, 'name' | 'id'>): string =>
  name === '' ? formatId(id) : `${escapeControl(name)} (${formatId(id)})`

/** What a cluster with so many voters can bear, of which some do not answer as it is. */
export function quorumWords(voters: number, silent = 0): string {
  const majority = Math.floor(voters / 2) + 1
  const spare = Math.max(0, voters - majority - silent)
  const bears =
    silent === 0
      ? `${spare === 0 ? 'none' : spare} may fail`
      : `${silent} ${silent === 1 ? 'is' : 'are'} unreachable, ${spare === 0 ? 'no other' : `${spare} more`} may fail`
  return voters === 1 ? '1 voter, no fault tolerance' : `${voters} voters, quorum ${majority}, ${bears}`
}

/** Members that vote now: those that learn do not, and those that only wait to be replaced do. */
export const votersOf = ({ members }: MembersView): readonly MemberDetail[] =>
  members.filter(({ role, stage, replaces }) => role === 'voter' || (role === 'witness' && stage !== 'joining' && replaces === null))

/** `host:port`, or a UsageError that names the argument. */
export function readPeerAddress(text: string, what: string): string {
  try {
    return formatAddress(parseAddress(text))
  } catch (error) {
    throw new UsageError(`${what}: ${(error as Error).message}`)
  }
}

/** The custom that the client port is the one before the peer port; one further down where another member of the same host has that. */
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
  /** Members have certificates, whose names their operator knows. */
  readonly secure: boolean
  /** Default: NAME.balsa */
  readonly dataDir?: string
  /** What leads the member to the others. */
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
    // The other members were told the same.
    ...(secure ? [SECURE_FLAGS] : isLocal(address) && isLocal(client) ? [] : ['--insecure']),
  ].join(' ')
}

/** Neither a backup nor the member list shows whether the cluster uses a peer secret, so a start command may lack it. */
export const insecureWarning = (command: string): string | null =>
  command.endsWith(' --insecure')
    ? '--insecure opens both ports without authentication. If the cluster uses --peer-secret-file or TLS, pass those flags instead.'
    : null

/** Where a member that joins under this address can ask: members that say where clients reach them, else the ones that were asked here. */
export function joinFlag({ members }: MembersView, asked: readonly string[], address: string): string {
  const known = members
    .filter(({ role, stage, clientAddress }) => role === 'voter' && stage !== 'leaving' && clientAddress !== '')
    .map(({ clientAddress }) => clientAddress)
  const reached = [known, asked].map((endpoints) => endpoints.filter((endpoint) => isLocal(address) || !isLocal(endpoint)))
  const endpoints = [...reached, known, asked].find(({ length }) => length > 0) ?? []
  return `--join ${endpoints.slice(0, 3).join(',')}`
}

/** Null when nothing speaks against it that members at these addresses reach each other. */
export function loopbackWarning({ members }: MembersView, joining: Pick<MemberDetail, 'name' | 'address'>): string | null {
  const others = members.filter(({ address }) => address !== '' && isLocal(address) !== isLocal(joining.address))
  if (others.length === 0) return null
  const local = isLocal(joining.address) ? [joining] : others
  const names = local.map(({ name, address }) => `${escapeControl(name)} (${address})`).join(', ')
  return `other machines cannot reach ${names}: loopback addresses work only if all members run on one machine.`
}

/** How far a member is that is to become a voter; null when it is one. */
export function progressOf(view: MembersView, id: number): string | null {
  const member = view.members.find((candidate) => candidate.id === id)
  if (member === undefined) return 'no longer a member'
  const { name, role, stage, healthy, sending, rounds, lag } = member
  const replaced = member.replaces === null ? null : view.members.find((candidate) => candidate.id === member.replaces)
  if (stage === 'settled' && role !== 'learner') return null
  if (!healthy) return `${escapeControl(name)} is not responding: waiting for it to start`
  if (sending === 'snapshot') return `${escapeControl(name)} is receiving a snapshot`
  const behind = lag === 0 ? 'up to date' : `${lag} entries behind`
  const goes = replaced === null || replaced === undefined ? '' : `, replacing ${describe(replaced)}`
  return `${escapeControl(name)} is catching up: ${rounds} rounds done, ${behind}${goes}`
}

/** Tells news on standard error, each once, and not too fast to read. */
export class News {
  readonly #io: Io
  readonly #quiet: boolean
  #last = ''
  #atMs = Number.NEGATIVE_INFINITY

  constructor(io: Io, quiet: boolean) {
    this.#io = io
    this.#quiet = quiet
  }

  tell(text: string): void {
    const nowMs = performance.now()
    if (this.#quiet || text === this.#last || nowMs - this.#atMs < NEWS_EVERY_MS) return
    this.#last = text
    this.#atMs = nowMs
    this.#io.err(`${text}\n`)
  }
}

/** Polls the leader until `remaining` says nothing any more. Answers the last view, and what was still missing when the time was over. */
export async function waitUntil(
  client: Pick<Client, 'admin'>,
  remaining: (view: MembersView) => string | null,
  options: { readonly waitMs: number; readonly callMs: number; readonly news: News },
): Promise<{ readonly view: MembersView | null; readonly missing: string | null }> {
  const untilMs = performance.now() + options.waitMs
  let view: MembersView | null = null
  for (;;) {
    let missing: string | null
    try {
      view = await client.admin.members({ deadlineMs: options.callMs })
      missing = remaining(view)
    } catch (error) {
      // Leaders come and go while a cluster changes: that is no reason to give up before the time is over.
      if (!(error instanceof BalsaError)) throw error
      missing = `the cluster is not responding: ${error.code}`
    }
    if (missing === null || performance.now() >= untilMs) return { view, missing }
    options.news.tell(missing)
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}
