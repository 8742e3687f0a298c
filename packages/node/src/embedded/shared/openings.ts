/**
 * An opening is one call of `openStore` with `shared: true`, until its store closes. It has up to three entries in the sockets directory.
 * On Linux, each name ends with a tag of the PID namespace.
 *
 *     o-ROLE-TOKEN-VERSION    always. ROLE is `app` or `tool`; VERSION is the highest cluster version that the opening can run
 *     m-HEAD-RANDOM           while it claims the start (start-claim.ts). HEAD is the beginning of TOKEN
 *     m-HEADSECRET            while it is a host: its thread runs the member, or is about to (member-host.ts)
 *
 * The application's thread listens at the first, so that entry dies with its thread or process. For example, `mail` runs a job and is
 * killed. Its entry then refuses connections, so `web` knows that the job is free without waiting for a timeout.
 */
import { randomBytes } from 'node:crypto'
import { type SocketEntry, SocketsDirectory, withNamespace } from '@balsa/host/internal'

/** A `tool` is balsactl. It knows none of the application's options, so it runs the member only while no application is there. */
export type OpenerRole = 'app' | 'tool'

export interface Opener {
  readonly role: OpenerRole
  readonly token: string
  readonly maxVersion: number
}

export const entryNameOf = ({ role, token, maxVersion }: Opener): string => withNamespace(`o-${role}-${token}-${maxVersion}`)

export const MEMBER_PREFIX = 'm-'
const HEAD_LENGTH = 4

/** How the names of one opening's claims and hosts begin. */
export const memberPrefixOf = (token: string): string => MEMBER_PREFIX + token.slice(0, HEAD_LENGTH)
export const drawMemberName = (token: string): string => withNamespace(memberPrefixOf(token) + randomBytes(10).toString('hex'))
export const drawClaimName = (token: string): string => withNamespace(`${memberPrefixOf(token)}-${randomBytes(8).toString('hex')}`)
export const isClaim = ({ name }: SocketEntry): boolean => name[MEMBER_PREFIX.length + HEAD_LENGTH] === '-'

/** Lists the openings, dead ones included. */
export const listOpeners = (sockets: SocketsDirectory): (Opener & SocketEntry)[] =>
  sockets.list('o-').map((entry) => {
    const [, role, token = '', version] = entry.name.split('-')
    return { ...entry, role: role === 'tool' ? 'tool' : 'app', token, maxVersion: Number(version) }
  })

/** Returns the index of the first live entry, or the length. It deletes the dead ones before it. */
export async function firstAlive(sockets: SocketsDirectory, entries: readonly SocketEntry[]): Promise<number> {
  for (const [at, entry] of entries.entries()) if (await sockets.isAlive(entry)) return at
  return entries.length
}

/**
 * Returns the application that should run the member next, given when the departed one had opened the store. That is the oldest opening if
 * it has outlived a younger one, and otherwise the newest.
 *
 * - A deploy replaces `old1`, `old2` and `old3` in that order. When `old1` ends it is the oldest, so the member moves to `new1`, and stays.
 * - `server` runs beside short scripts. When a script that began after it ends, the member moves to `server`, and stays.
 *
 * An opening's age is its entry's file time. Within one tick of that clock the token decides, which can cost one more takeover.
 */
export async function successorOf(sockets: SocketsDirectory, departedMs = -Infinity): Promise<(Opener & SocketEntry) | undefined> {
  const apps = listOpeners(sockets).flatMap((opener) => (opener.role === 'app' ? { ...opener, openedMs: sockets.createdMs(opener) } : []))
  apps.sort((a, b) => a.openedMs - b.openedMs || (a.token < b.token ? -1 : 1))
  const older = apps.filter(({ openedMs }) => openedMs < departedMs)
  const preferred = [...older, ...apps.slice(older.length).reverse()]
  return preferred[await firstAlive(sockets, preferred)]
}

/** Deletes the entries of dead openings. */
export async function pruneOpeners(sockets: SocketsDirectory): Promise<void> {
  for (const entry of listOpeners(sockets)) await sockets.isAlive(entry)
}

export const isAnyAlive = async (sockets: SocketsDirectory, entries: readonly SocketEntry[]): Promise<boolean> =>
  (await firstAlive(sockets, entries)) < entries.length

export async function isOpen(sockets: SocketsDirectory, token: string): Promise<boolean> {
  const entries = listOpeners(sockets).filter((opener) => opener.token === token)
  return isAnyAlive(sockets, entries)
}

/** Like `isOpen`, for a directory that may never have been shared. */
export async function isOpenIn(dataDir: string, token: string): Promise<boolean> {
  if (!SocketsDirectory.existsIn(dataDir)) return false
  const sockets = await SocketsDirectory.open(dataDir)
  try {
    return await isOpen(sockets, token)
  } finally {
    await sockets.close()
  }
}
