/**
 * Keeps a second process out of a data directory. The owner holds two locks:
 *
 * 1. The operating system's lock (`system-lock.ts`), where one is available.
 * 2. The lock that Balsa 0.3 and earlier use: a lock file called a claim (`lock-claim.ts`), or on Windows a pipe named after the directory.
 *
 * Claims also work without the first lock. A process creates its claim, then lists the others, and gives up if one has a live owner.
 *
 * - Of two processes, the one that lists later sees the other's claim (Dekker's argument).
 * - Dead claims are deleted, and no process uses another's name.
 * - A half-created claim can look dead and be deleted. Its owner lists afterwards, and gives up if its own is gone or another is live.
 * - Two processes that start at once may both give up, so each retries after a random pause.
 * - If another program deletes the claim, its owner makes it again, unless a second process may have opened the directory meanwhile.
 *
 * Not covered: two machines that share a directory over a network.
 */
import { hash, randomBytes } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { BalsaError } from '@balsa/raft'
import { codeOf } from '@balsa/util/internal'
import { FORK_PAUSES_MS } from '../runtime/fork-pauses.js'
import { Claims, listClaims, listen, namespaceTagOf, ownPrefix, pidOf, removeClaim, shortAlias } from './lock-claim.js'
import { fileError } from './node-file-system.js'
import { describeProcess, localPid } from './pid-namespace.js'
import { type Release, trySystemLock } from './system-lock.js'
import { realpath } from './without-pool.js'

const ATTEMPTS = 4
const LONGEST_PAUSE_MS = 40
const WATCH_INTERVAL_MS = 200
/** Under the system's lock, writes rely on a look at the claim for this long. A new owner without that lock waits it out. */
const TRUSTED_MS = 10
/** If a missing claim went unwatched for this long, because the owner was paused, another process may have come and gone. */
const UNWATCHED_MS = 2000
const SHARING_HINT = 'To share a single node, give every openStore the option shared: true. See docs/one-machine.md.'

export interface DirectoryLock {
  /** Throws LOCKED if the directory was lost to another process. Call it before every write. */
  readonly verify: () => void
  /** Resolves if the directory is lost. */
  readonly lost: Promise<BalsaError>
  readonly close: Release
}

type Watch = Omit<DirectoryLock, 'close'>
type Pause = (ms: number) => Promise<void>

/** @throws LOCKED, DATA_DIRECTORY or DISK_FULL. */
export async function lockDirectory(directory: string, pause: Pause): Promise<DirectoryLock> {
  for (let attempt = 1; ; attempt++) {
    const releases = new AsyncDisposableStack()
    let released: Promise<void> | undefined
    // A second caller also waits until the locks are free.
    const close = () => (released ??= releases.disposeAsync())
    try {
      return { close, ...(await (process.platform === 'win32' ? tryOnWindows : tryOnUnix)(directory, releases, pause)) }
    } catch (error) {
      await close()
      if (!(error instanceof BalsaError)) throw lockFailure(directory, error)
      if (error.code !== 'LOCKED') throw error
      // Wait longer if no lock file exists. The lock's owner may have released it while a forked child still has the descriptor.
      const forkMs = process.platform !== 'win32' && listClaims(directory).length === 0 ? FORK_PAUSES_MS[attempt - 1] : undefined
      if (forkMs === undefined && attempt >= ATTEMPTS) throw error
      await pause((forkMs ?? 0) + Math.random() * LONGEST_PAUSE_MS)
    }
  }
}

async function tryOnWindows(directory: string, releases: AsyncDisposableStack): Promise<Watch> {
  const lock = await trySystemLock(directory)
  if (lock.state === 'busy') throw locked(directory)
  releases.defer(lock.release)
  const canonical = (await realpath(directory)).toLowerCase()
  const pipe = listen(`\\\\.\\pipe\\balsa-${hash('sha256', canonical)}`)
  releases.defer(await pipe.catch((error: Error) => Promise.reject(codeOf(error) === 'EADDRINUSE' ? locked(directory) : error)))
  return { verify: () => undefined, lost: new Promise(() => undefined) }
}

/** Makes one attempt to take both locks. */
async function tryOnUnix(directory: string, releases: AsyncDisposableStack, pause: Pause): Promise<Watch> {
  const claims = new Claims(directory, await shortAlias(directory, releases))
  // Look for a live owner first, so that a waiting process does not start flock(1) at every attempt.
  for (const other of listClaims(directory)) if (await claims.accepts(other)) throw locked(directory, other)
  const lock = await trySystemLock(directory)
  if (lock.state === 'busy') throw locked(directory, listClaims(directory)[0])
  releases.defer(lock.release)
  const own = `${ownPrefix()}${randomBytes(5).toString('hex')}.sock`
  let claim: Promise<Release | null> = Promise.resolve(await claims.make(own, lock))
  const drop = async () => (await claim)?.()
  releases.defer(drop)
  const names = listClaims(directory)
  if (!names.includes(own)) throw locked(directory)
  for (const other of names.filter((name) => name !== own)) {
    const liveness = await claims.livenessOf(other, lock)
    if (liveness === 'alive') throw locked(directory, other)
    if (liveness === 'unknown') {
      throw new BalsaError('LOCKED', `${directory} may be in use by process ${pidOf(other)} of another container`, {
        hint: `If that process has ended, delete ${claims.pathOf(other)}. With the flock program in both containers, Balsa can tell.`,
      })
    }
    removeClaim(claims.pathOf(other))
  }
  const renew = () => (claim = drop().then(() => claims.make(own, lock).catch(() => null)))
  const { look, ...watch } = watchClaim(claims.pathOf(own), names, lock.state === 'held')
  let misses = 0
  const timer = setInterval(() => {
    misses = look() === 'missing' ? misses + 1 : 0
    // Under the system's lock, wait for a second look, so that a new claim does not make `rm -r` fail.
    if (misses > (lock.state === 'held' ? 1 : 0)) void renew().then(look)
  }, WATCH_INTERVAL_MS).unref()
  releases.defer(() => clearInterval(timer))
  if (lock.state !== 'held') await pause(2 * TRUSTED_MS)
  return watch
}

/** Watches the claim at `path`. If it has been missing, a claim that is not `known` means that another process has got in. */
function watchClaim(path: string, known: readonly string[], hasSystemLock: boolean) {
  const directory = dirname(path)
  const { ino } = statSync(directory)
  let state: 'present' | 'missing' | BalsaError = 'present'
  let lookedMs = performance.now()
  const { promise: lost, resolve: onLost } = Promise.withResolvers<BalsaError>()
  const look = (): typeof state | 'unknown' => {
    const wasUnwatched = !hasSystemLock && performance.now() - lookedMs > UNWATCHED_MS
    lookedMs = performance.now()
    if (state instanceof BalsaError || (state === 'present' && existsSync(path))) return state
    try {
      if (statSync(directory).ino !== ino) return 'unknown'
      const names = listClaims(directory)
      if (!wasUnwatched && names.every((name) => known.includes(name)))
        return (state = names.includes(basename(path)) ? 'present' : 'missing')
    } catch {
      // The member itself reports a directory that is gone, replaced or unreadable.
      return 'unknown'
    }
    const hint = 'Never delete lock-*.sock: Balsa removes a stale one itself. Stop any other process there, and start again.'
    onLost((state = new BalsaError('LOCKED', `${path} was deleted, and another process may have opened the directory`, { hint })))
    return state
  }
  const verify = (): void => {
    if (!hasSystemLock || state !== 'present' || performance.now() - lookedMs > TRUSTED_MS) look()
    if (state instanceof BalsaError) throw state
  }
  return { look, verify, lost }
}

const ownerOf = (claim: string): string => describeProcess(localPid(pidOf(claim), namespaceTagOf(claim)))

function locked(directory: string, claim = ''): BalsaError {
  const hint = claim.startsWith(ownPrefix())
    ? `It is already open in this process: reuse that instance, or close it first. ${SHARING_HINT}`
    : 'One process per data directory: stop the other process, or use a different directory. ' +
      (claim === '' && process.platform !== 'win32' ? 'If a script runs flock on the directory, let it lock another path. ' : '') +
      `If it is shutting down, set waitForDataDirMs (balsad: --wait-for-data-dir). ${SHARING_HINT}`
  const owner = claim === '' ? '' : ` by ${ownerOf(claim)}`
  return new BalsaError('LOCKED', `${directory} is in use${owner}`, { hint })
}

function lockFailure(directory: string, cause: unknown): BalsaError {
  const error = fileError('lock', directory, cause)
  if (error.code !== 'IO_ERROR') return error
  return new BalsaError('DATA_DIRECTORY', `${directory} cannot be locked: ${String(cause)}`, {
    cause,
    hint: 'The directory must be writable and on a local file system.',
  })
}
