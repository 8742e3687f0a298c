/**
 * Tells other hosts about this host's members. It is a peer call between the members of the list of groups, which a host of an earlier
 * release refuses with UNSUPPORTED. The request is a JSON array of member ids, and the response is an `OwnReport` in JSON.
 */
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { freeDiskBytes } from '@balsa/host/internal'
import { asMemberId, BalsaError, type MemberId, type Replica } from '@balsa/raft'
import type { MemberView } from '@balsa/raft/internal'
import { SHORTAGE, type ShortageSource } from '../../replica/supervised-replica.js'
import type { MemberReport } from './report-types.js'
import { reportedError } from './reported-error.js'

export const REPORT_METHOD = 'balsa.host.report'
/** The most members in one call, so that the response stays below the limit of peer calls. */
export const MEMBERS_PER_CALL = 250
/** How long a member may take to apply what it knows to be committed. */
const APPLY_MS = 1000

const SHORTAGE_ERRORS = {
  'disk-full': { code: 'DISK_FULL', message: 'its disk is full, so it refuses writes', hint: 'Free space, or move groups away.' },
  'no-descriptors': {
    code: 'IO_ERROR',
    message: 'its host is out of file descriptors, so its writes may wait',
    hint: "Raise that process's limit on open files, or move groups away.",
  },
} as const

export interface OwnMember extends Pick<MemberReport, 'state' | 'leader' | 'term' | 'appliedIndex' | 'bytes' | 'directory' | 'error'> {
  readonly commitIndex: number | null
}

export interface OwnReport {
  readonly freeBytes: number | null
  /** In the order of the request. */
  readonly members: readonly OwnMember[]
}

interface Views {
  viewOf(id: MemberId): MemberView
}

export class OwnReports {
  readonly #dataDir: string
  #views: Views | null = null

  constructor(dataDir: string) {
    this.#dataDir = dataDir
  }

  /** Call it as soon as the list's replica exists, or this host would pass for one of an earlier release. */
  readonly serveOn = (list: Replica): void => {
    list.handlePeerCalls(REPORT_METHOD, (request) => this.#respond(request))
  }

  start(views: Views): void {
    this.#views = views
  }

  async #respond(request: Uint8Array): Promise<Uint8Array> {
    const views = this.#views
    if (views === null) throw new BalsaError('UNAVAILABLE', 'it is still starting')
    const ids: unknown = JSON.parse(new TextDecoder().decode(request))
    if (!Array.isArray(ids) || ids.length > MEMBERS_PER_CALL || !ids.every(Number.isSafeInteger))
      throw new BalsaError('INVALID', `a report takes up to ${MEMBERS_PER_CALL} member ids`)
    const members = await Promise.all(ids.map((id: number) => describe(views.viewOf(asMemberId(id)))))
    const report: OwnReport = { freeBytes: freeDiskBytes(this.#dataDir), members }
    return Buffer.from(JSON.stringify(report))
  }
}

async function describe({ state, error, replica, opened, directory }: MemberView): Promise<OwnMember> {
  const status = replica?.status()
  const [bytes, isStalled] = await Promise.all([sizeOf(directory), state === 'running' && replica !== null && hasStalled(replica)])
  const shortage = state === 'running' ? shortageOf(opened) : null
  return {
    state: shortage ?? (isStalled ? 'stalled' : state),
    leader: status?.configuration.members.find(({ id }) => id === status.leaderId)?.name ?? null,
    term: status?.term ?? null,
    commitIndex: status?.commitIndex ?? null,
    appliedIndex: status?.appliedIndex ?? null,
    bytes,
    directory,
    error: shortage === null ? error && reportedError(error) : SHORTAGE_ERRORS[shortage],
  }
}

function shortageOf(opened: object | null): keyof typeof SHORTAGE_ERRORS | null {
  return opened === null ? null : (opened as ShortageSource)[SHORTAGE]()
}

async function hasStalled(replica: Replica): Promise<boolean> {
  const { stalled = false, commitIndex, appliedIndex } = replica.status()
  if (stalled || appliedIndex >= commitIndex) return stalled
  return replica.waitFor({ index: commitIndex }, { timeoutMs: APPLY_MS }).then(
    () => false,
    (error: unknown) => error instanceof BalsaError && error.code === 'DEADLINE',
  )
}

/** Returns null if the directory cannot be read. A running member may delete a file or folder meanwhile, which then counts as empty. */
async function sizeOf(directory: string): Promise<number | null> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => null)
  if (entries === null) return null
  let bytes = 0
  for (const entry of entries) {
    const path = join(directory, entry.name)
    if (entry.isDirectory()) bytes += (await sizeOf(path)) ?? 0
    else if (entry.isFile()) bytes += (await stat(path).catch(() => null))?.size ?? 0
  }
  return bytes
}
