/**
 * The openings of a shared store. From `openStore` until it closes, each listens at an entry of the sockets directory:
 *
 *     o-ROLE-TOKEN-VERSION    ROLE is `app` or `tool`; VERSION is the highest cluster version that the opening can run
 *
 * The application's thread listens, so an entry dies with its thread or process.
 */
import { type SocketEntry, SocketsDirectory } from '@balsa/host/internal'

/** A `tool` is balsactl. It knows none of the application's options, so it runs the member only while no application is there. */
export type Role = 'app' | 'tool'

export interface Opener {
  readonly role: Role
  readonly token: string
  readonly maxVersion: number
}

export const entryNameOf = ({ role, token, maxVersion }: Opener): string => `o-${role}-${token}-${maxVersion}`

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
