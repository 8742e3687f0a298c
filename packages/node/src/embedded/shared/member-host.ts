/**
 * Runs a shared store's member and serves the other openings, on the member's thread.
 *
 * A host listens before it asks for the directory's lock, and until it has released it. So the others wait for it instead of starting
 * threads of their own, and a lock without a listener belongs to a process that does not share.
 *
 * For example, `web` and `mail` both start a host, and `web` gets the lock. `mail` is refused, sees the socket of `web`, and attaches
 * there. If a script without `shared: true` had the lock, `mail` would see no socket, and report LOCKED.
 */
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { SocketsDirectory, whenUnlocked } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { codeOf } from '@balsa/util/internal'
import type { Member } from '@balsa/server'
import { AbandonedLocks } from '../abandoned-locks.js'
import { manage } from '../management.js'
import type { OpenContext } from '../opening.js'
import { startMember } from '../start-member.js'
import type { StoreSettings } from '../store-options.js'
import { noChecksum, toPlain } from '../thread-protocol.js'
import { type Greeting, type Hello, receiveHello, reply } from './handshake.js'
import { drawMemberName, entryNameOf, isAnyAlive, isClaim, isOpen, MEMBER_PREFIX, type Opener, pruneOpeners } from './openings.js'
import { describeOptions } from './option-differences.js'
import { VersionHold } from './version-hold.js'

const HELLO_TIMEOUT_MS = 10_000
const POLL_MS = 10
const PRUNE_AFTER_MS = 1000
/** The most log entries between two checkpoints. If this process is killed, all others wait while the next member replays them. */
const REPLAY_ENTRIES = 4000

interface Running {
  readonly member: Member
  readonly locks: AbandonedLocks
}

export interface HostedMember {
  readonly member: Member
  readonly socketName: string
  close(): Promise<void>
}

/** @throws UNAVAILABLE if another opening has the lock, LOCKED if a process that does not share has it, and the errors of `openStore`. */
export function hostMember(settings: StoreSettings, opener: Opener, context: OpenContext): Promise<HostedMember> {
  const attempt = async () => new MemberHost(await SocketsDirectory.open(settings.dataDir), settings, opener).start(context)
  // Try twice, because a short-lived host may have come and gone unseen during one attempt.
  const confirmed = () => attempt().catch((error: Error) => (codeOf(error) === 'LOCKED' ? attempt() : Promise.reject(error)))
  const reported = () =>
    confirmed().catch((error: unknown) => {
      if (error instanceof BalsaError && error.code === 'LOCKED') context.onLocked?.(error)
      throw error
    })
  return whenUnlocked({ waitForDataDirMs: settings.waitForDataDirMs, signal: context.signal }, context.warn, reported)
}

class MemberHost {
  readonly #sockets: SocketsDirectory
  readonly #settings: StoreSettings
  readonly #opener: Opener
  readonly #versions: VersionHold
  readonly #name: string
  readonly #openedMs: number
  readonly #connections = new Set<Socket>()
  #stopListening: (() => Promise<void>) | null = null
  #adopt: ((socket: Socket) => Promise<void>) | undefined
  #running: Running | null = null
  #isPruneDue = false
  #closing: Promise<void> | null = null

  constructor(sockets: SocketsDirectory, settings: StoreSettings, opener: Opener) {
    this.#sockets = sockets
    this.#settings = settings
    this.#opener = opener
    this.#name = drawMemberName(opener.token)
    this.#openedMs = sockets.createdMs({ name: entryNameOf(opener), pid: process.pid })
    this.#versions = new VersionHold(sockets, opener)
  }

  async start(context: OpenContext): Promise<HostedMember> {
    let hadRival = false
    try {
      this.#stopListening = await this.#sockets.listen(this.#name, (socket) => void this.#accept(socket))
      if (this.#stopListening === null) throw new BalsaError('DATA_DIRECTORY', `cannot create a socket in ${this.#sockets.dataDir}`)
      hadRival = await this.#hasRival()
      const locks = new AbandonedLocks(this.#sockets.dataDir, (token) => isOpen(this.#sockets, token))
      const member = await startMember({ ...this.#settings, waitForDataDirMs: 0 }, context, {
        keepsUnrecordedHistory: this.#opener.role === 'tool',
        versionLimit: this.#versions.limit,
        replayEntries: REPLAY_ENTRIES,
        onRenewal: locks.onRenewal,
        onServing: (adopt) => void (this.#adopt = adopt),
      })
      this.#running = { member, locks }
      // Free the lock after a fatal error too, without waiting for the application's thread.
      member.stopped.then(() => this.#close()).catch(() => undefined)
      this.#pruneSoon()
      await locks.start(member)
      return { member, socketName: this.#name, close: () => this.#close() }
    } catch (error) {
      const hasLost = codeOf(error) === 'LOCKED' && (hadRival || (await this.#hasRival().catch(() => false)))
      await this.#close()
      throw hasLost ? new BalsaError('UNAVAILABLE', 'another process is starting the member') : error
    }
  }

  /** Whether another process that shares the store may have the lock. */
  async #hasRival(): Promise<boolean> {
    // Claims do not count, because only a host asks for the lock.
    const others = this.#sockets.list(MEMBER_PREFIX).filter((entry) => entry.name !== this.#name && !isClaim(entry))
    return (await isAnyAlive(this.#sockets, others)) || this.#sockets.hasUnlistedListener()
  }

  /** A script that is killed leaves an entry at each run. */
  #pruneSoon(): void {
    if (this.#isPruneDue) return
    this.#isPruneDue = true
    setTimeout(() => {
      this.#isPruneDue = false
      if (this.#closing === null) pruneOpeners(this.#sockets).catch(() => undefined)
    }, PRUNE_AFTER_MS).unref()
  }

  #close(): Promise<void> {
    this.#closing ??= this.#release()
    return this.#closing
  }

  async #release(): Promise<void> {
    try {
      await this.#running?.member.close()
    } finally {
      await this.#stopListening?.()
      for (const socket of this.#connections) socket.destroy()
      await this.#sockets.close()
    }
  }

  async #accept(socket: Socket): Promise<void> {
    this.#connections.add(socket.once('close', () => this.#connections.delete(socket)))
    const timer = setTimeout(() => socket.destroy(), HELLO_TIMEOUT_MS)
    const hello = await receiveHello(socket, this.#name).catch(() => null)
    clearTimeout(timer)
    // The caller waits while the member starts, repairs itself or stops.
    while (!socket.destroyed && (this.#closing !== null || this.#running?.member.service.native.draining !== false)) await sleep(POLL_MS)
    if (hello === null || socket.destroyed || this.#running === null) return
    try {
      await this.#serve(socket, hello, this.#running)
    } catch (error) {
      // If this host is closing, the caller repeats its request at the next one.
      if (this.#closing === null) reply(socket, this.#name, { error: toPlain(error) })
    }
  }

  async #serve(socket: Socket, hello: Hello, { member, locks }: Running): Promise<void> {
    const respond = (result?: unknown): void => reply(socket, this.#name, { result })
    switch (hello.purpose) {
      case 'attach': {
        // balsactl lacks the application's options, so it leaves the member to the first application that comes.
        if (this.#opener.role === 'tool' && hello.role !== 'tool') return this.#close()
        socket.once('close', () => this.#pruneSoon())
        await locks.sweep()
        const clusterVersion = Math.max(member.service.versions.clusterVersion, this.#versions.allowed)
        return respond({ clusterVersion, options: describeOptions(this.#settings), openedMs: this.#openedMs } satisfies Greeting)
      }
      case 'manage':
        return respond(await manage(member, hello.request))
      case 'store':
        serveStore(socket, member)
        return respond()
      case 'client':
        await this.#adopt?.(socket)
        return respond()
      default:
        throw new BalsaError('UNSUPPORTED', "the process that runs the store's member has an older release of Balsa")
    }
  }
}

/** Serves another opening with the rights and limits of this process's own store. */
function serveStore(socket: Socket, member: Member): void {
  const stream = {
    write: (bytes: Uint8Array) => void socket.write(bytes),
    get bufferedBytes() {
      return socket.writableLength
    },
    pause: () => void socket.pause(),
    resume: () => void socket.resume(),
    close: () => socket.destroySoon(),
    destroy: () => void socket.destroy(),
  }
  const session = member.service.accept(stream, { trusted: true, forwarding: 'always', crc32: noChecksum })
  socket.on('data', (bytes: Uint8Array) => session.onData(bytes))
  socket.on('drain', () => session.onDrain())
  socket.on('close', () => session.onClose('closed'))
}
