/**
 * A claim says "I am starting the member", before any of the member's code is loaded. Without it, a busy machine would have every opening
 * start a thread, and each would slow the others. A claim only saves work: the directory's lock decides who runs the member.
 *
 * An opening lists its claim, then looks for others, and withdraws if it finds one. Of two openings, at least the later one sees the other.
 *
 * For example, the member's process dies, and `web` and `mail` survive. `web` claims the start, and `mail` connects to the claim. If `web`
 * is killed, the connection closes, and `mail` claims the start. If `web` is slow or suspended, `mail` claims it about a second later.
 */
import type { Socket } from 'node:net'
import type { SocketsDirectory } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { drawClaimName, type Opener, MEMBER_PREFIX } from './openings.js'

/** Withdraws the claim. It may be called more than once. */
export type Withdraw = () => Promise<void>

/** Returns null if a host or claim is listed that the caller has not ruled out. */
export async function claimStart(
  sockets: SocketsDirectory,
  opener: Opener,
  isRuledOut: (name: string) => boolean,
): Promise<Withdraw | null> {
  const own = drawClaimName(opener.token)
  const waiters = new Set<Socket>()
  const stopListening = await sockets.listen(own, (socket) => {
    waiters.add(socket.once('close', () => waiters.delete(socket)))
    socket.resume()
  })
  if (stopListening === null) throw new BalsaError('DATA_DIRECTORY', `cannot create a socket in ${sockets.dataDir}`)
  const withdraw = async (): Promise<void> => {
    await stopListening()
    for (const socket of waiters) socket.destroy()
  }
  let isAlone = false
  try {
    isAlone = sockets.list(MEMBER_PREFIX).every(({ name }) => name === own || isRuledOut(name))
    return isAlone ? withdraw : null
  } finally {
    if (!isAlone) await withdraw()
  }
}
