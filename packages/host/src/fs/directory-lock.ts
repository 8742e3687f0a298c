/**
 * Keeps a second process out of a data directory. The owner holds two locks:
 *
 * 1. The operating system's lock (`system-lock.ts`), where one is available.
 * 2. The lock that Balsa 0.3 and earlier use: a lock file called a claim (`lock-claim.ts`), or on Windows a pipe named after the directory.
 *
 * Claims also work without the first lock. A process creates its claim, then lists the others, and gives up if one has a live owner.
 *
 * - Of two processes, the one that lists later sees the other's claim (Dekker's argument).
 * - Dead claims are deleted, and no name is ever reused.
 * - A half-created claim can look dead and be deleted. Its owner lists afterwards, and gives up if its own is gone or another is live.
 * - Two processes that start at once may both give up, so each retries after a random pause.
 *
 * Not covered: two machines that share a directory over a network.
 */
import { createHash } from 'node:crypto'
import { realpath } from 'node:fs/promises'
import { BalsaError } from '@balsa/raft'
import { codeOf } from '@balsa/raft/internal'
import { FORK_PAUSES_MS } from '../runtime/fork-pauses.js'
import { Claims, listen, newClaimName, pidOf } from './lock-claim.js'
import { fileError } from './node-file-system.js'
import { inSequence, lockOnUnix, lockOnWindows, type Release, type SystemLock } from './system-lock.js'

const ATTEMPTS = 4
const LONGEST_PAUSE_MS = 40

/** @throws LOCKED, DATA_DIRECTORY or DISK_FULL. */
export async function lockDirectory(directory: string, pause: (ms: number) => Promise<void>): Promise<Release> {
  const forkPauses = [...FORK_PAUSES_MS]
  for (let attempt = 1; ; attempt++) {
    try {
      const release = await (process.platform === 'win32' ? tryOnWindows(directory) : tryOnUnix(directory, pause, forkPauses))
      let released: Promise<void> | undefined
      // Release only once, because a closed descriptor's number may already belong to another file.
      return () => (released ??= release())
    } catch (error) {
      if (!(error instanceof BalsaError)) throw lockFailure(directory, error)
      if (error.code !== 'LOCKED' || attempt === ATTEMPTS) throw error
    }
    await pause(Math.random() * LONGEST_PAUSE_MS)
  }
}

/** Acquires a second resource with `next`, and returns a function that frees both. Calls `release` if `next` fails. */
async function holding(release: Release, next: () => Promise<Release>): Promise<Release> {
  try {
    return inSequence(await next(), release)
  } catch (error) {
    await release()
    throw error
  }
}

async function tryOnWindows(directory: string): Promise<Release> {
  const lock = await lockOnWindows(directory)
  return holding(lock.release, async () => {
    if (lock.state === 'busy') throw locked(directory)
    const canonical = (await realpath(directory)).toLowerCase()
    return listen(`\\\\.\\pipe\\balsa-${createHash('sha256').update(canonical).digest('hex')}`).catch((error: unknown) => {
      throw codeOf(error) === 'EADDRINUSE' ? locked(directory) : error
    })
  })
}

/** Makes one attempt to take both locks. It waits for a forked child by consuming `forkPauses`, a list of delays shared by all attempts. */
async function tryOnUnix(directory: string, pause: (ms: number) => Promise<void>, forkPauses: number[]): Promise<Release> {
  const claims = await Claims.in(directory)
  return holding(claims.close, async () => {
    // Look for a live owner first, so that a waiting process does not start the lock helper at every attempt.
    for (const other of await claims.list()) if (await claims.accepts(other)) throw locked(directory, other)
    const own = newClaimName()
    let lock = await lockOnUnix(directory, claims.pathOf(own))
    // Retry if the lock is busy but no lock file exists. Its owner may have released it while a forked child still has the descriptor.
    while (lock.state === 'busy' && forkPauses.length > 0 && (await claims.list()).length === 0) {
      await lock.release()
      await pause(forkPauses.shift() ?? 0)
      lock = await lockOnUnix(directory, claims.pathOf(own))
    }
    return holding(lock.release, async () => {
      if (lock.state === 'busy') throw locked(directory, (await claims.list())[0])
      const release = await claims.make(own, lock)
      await requireOnlyClaim(directory, claims, own, lock).catch(async (error: unknown) => {
        await release()
        throw error
      })
      return release
    })
  })
}

async function requireOnlyClaim(directory: string, claims: Claims, own: string, lock: SystemLock): Promise<void> {
  const names = await claims.list()
  if (!names.includes(own)) throw locked(directory)
  for (const other of names.filter((name) => name !== own)) {
    const liveness = await claims.livenessOf(other, lock)
    if (liveness === 'alive') throw locked(directory, other)
    if (liveness === 'unknown') {
      throw new BalsaError('LOCKED', `${directory} may be in use by process ${pidOf(other)} of another container`, {
        hint: `If that process has ended, delete ${claims.pathOf(other)}. With the flock program in both containers, Balsa can tell.`,
      })
    }
    await claims.remove(other)
  }
}

function locked(directory: string, claim?: string): BalsaError {
  const owner = claim === undefined ? null : pidOf(claim)
  return new BalsaError('LOCKED', `${directory} is in use${owner === null ? '' : ` by process ${owner}`}`, {
    hint:
      owner === process.pid
        ? 'It is already open in this process: reuse that instance, or close it first. For hot reloading, see docs/recipes/nextjs.md.'
        : 'One process per data directory: stop the other process, or use a different directory. ' +
          'If it is shutting down, set waitForDataDirMs (balsad: --wait-for-data-dir). See docs/recipes/pm2.md and docs/recipes/nextjs.md.',
  })
}

function lockFailure(directory: string, cause: unknown): BalsaError {
  const error = fileError('lock', directory, cause)
  if (error.code !== 'IO_ERROR') return error
  return new BalsaError('DATA_DIRECTORY', `${directory} cannot be locked: ${String(cause)}`, {
    cause,
    hint: 'The directory must be writable and on a local file system.',
  })
}
