/**
 * The member behind a shared store. It sends each call to wherever the member runs now. For example, the calls of `mail` go through a
 * socket while `web` runs the member, wait during the takeover, and then go to the thread that `mail` has started.
 */
import type { Socket } from 'node:net'
import { NodeClock, NodeRandom } from '@balsa/host'
import type { LocalChannel } from '@balsa/kv/internal'
import { Incarnation } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import type { Connection, ConnectionHandlers } from '@balsa/raft/internal'
import { messageOf } from '@balsa/util/internal'
import { lateCode } from '../../late-code.js'
import { FileLedger } from '../lock-ledger.js'
import type { MemberHandle } from '../managed-store.js'
import type { ManagementRequest } from '../management.js'
import { localChannel, MemberThread } from '../member-thread.js'
import type { BackupRequest } from '../membership-calls.js'
import type { OpenContext } from '../opening.js'
import type { StoreSettings } from '../store-options.js'
import { clientConnect, NOMINAL_ENDPOINT } from './client-connect.js'
import { MemberLink } from './member-link.js'

/** A call that times out blames the member's process only if that has been silent for this long. */
const SILENT_MS = 100
const CHECK_INTERVAL_MS = 2500
const CHECKS_BEFORE_WARNING = 4

export class SharedMember implements MemberHandle {
  readonly stopped: Promise<BalsaError | null>
  readonly incarnation: Incarnation
  readonly lockLedger: FileLedger
  readonly #link: MemberLink
  readonly #clock = new NodeClock()
  /** When the store began to wait for the member's next bytes, or null if it has sent nothing since the last ones. */
  #waitingSinceMs: number | null = null
  #silentChecks = 0

  private constructor(link: MemberLink, warn: OpenContext['warn']) {
    this.#link = link
    this.stopped = link.stopped
    this.incarnation = new Incarnation(link.token, '', (token) => link.isOpen(token))
    this.lockLedger = new FileLedger(link.dataDir, link.token)
    // Watches, locks and workers have no deadline, so no error would say why they have stopped.
    const timer = setInterval(() => {
      const obstacle = this.obstacle()
      if (obstacle !== undefined && this.#silentChecks++ === CHECKS_BEFORE_WARNING) warn(`${obstacle.message}. ${obstacle.hint}`)
    }, CHECK_INTERVAL_MS)
    void link.stopped.then(() => clearInterval(timer))
  }

  /** Resolves to null if the file system has no sockets. */
  static async open(settings: StoreSettings, context: OpenContext, useWorker: boolean): Promise<SharedMember | null> {
    const link = await MemberLink.open(settings, context, 'app', useWorker)
    return link && new SharedMember(link, context.warn)
  }

  obstacle(): BalsaError | undefined {
    return this.#waitingSinceMs !== null && this.#clock.now() - this.#waitingSinceMs >= SILENT_MS ? this.#link.obstacle : undefined
  }

  connect(): LocalChannel {
    return localChannel(this.#clock, (handlers) => this.#dial(handlers))
  }

  manage(request: ManagementRequest): Promise<unknown> {
    return request.type === 'backup' ? this.#backup(request) : this.#ask(request)
  }

  close(): Promise<void> {
    return this.#link.close()
  }

  /** Returns a connection that opens once there is a member. Until then the store's requests stay unsent. */
  #dial(handlers: ConnectionHandlers): Connection {
    const closed = new AbortController()
    let connection: Connection | undefined
    const observed: ConnectionHandlers = {
      ...handlers,
      onData: (bytes) => {
        this.#waitingSinceMs = null
        this.#silentChecks = 0
        handlers.onData(bytes)
      },
    }
    this.#waitingSinceMs ??= this.#clock.now()
    this.#link
      .withRoute(closed.signal, async (route) => {
        if (route instanceof MemberThread) return void (connection = route.dial(observed))
        connection = socketConnection((await this.#link.dial(route, { purpose: 'store' }, closed.signal)).socket, observed)
        handlers.onOpen()
      })
      .catch((error: unknown) => handlers.onClose(messageOf(error)))
    return {
      write: (bytes) => {
        this.#waitingSinceMs ??= this.#clock.now()
        connection?.write(bytes)
      },
      bufferedBytes: 0,
      close: () => (connection === undefined ? closed.abort() : connection.close()),
    }
  }

  /** A takeover repeats the request. That is safe, because a single node refuses every change of its membership. */
  async #ask(request: Exclude<ManagementRequest, BackupRequest>): Promise<unknown> {
    const done = new AbortController()
    const timer = this.#clock.setTimer(request.timeoutMs, () => {
      const { message = 'the member is starting', hint } = this.#link.obstacle ?? {}
      done.abort(new BalsaError('DEADLINE', `no response within ${request.timeoutMs} ms: ${message}`, { hint }))
    })
    try {
      return await this.#link.withRoute(done.signal, async (route) =>
        route instanceof MemberThread
          ? route.manage(request)
          : (await this.#link.dial(route, { purpose: 'manage', request }, done.signal)).result,
      )
    } finally {
      timer.cancel()
      done.abort()
    }
  }

  /** This process writes the file, because the member's may be in another container. A takeover starts the backup again. */
  async #backup(request: BackupRequest): Promise<unknown> {
    const reachMember = async () => {
      await this.#ask({ type: 'members', timeoutMs: request.timeoutMs })
      return this.#link.route
    }
    const access = { connect: clientConnect(this.#link), clientOptions: { clock: this.#clock, random: new NodeRandom() } }
    for (;;) {
      const route = await reachMember()
      if (route instanceof MemberThread) return route.manage(request)
      const { saveRemoteBackup } = await lateCode('backup', import('../remote-backup.js'))
      try {
        return await saveRemoteBackup(access, NOMINAL_ENDPOINT, request, this.#link.signal)
      } catch (error) {
        if ((await reachMember()) === route) throw error
      }
    }
  }
}

function socketConnection(socket: Socket, handlers: ConnectionHandlers): Connection {
  socket.on('data', (bytes: Uint8Array) => handlers.onData(bytes))
  socket.once('close', () => handlers.onClose('the process that ran the member has closed the store or ended'))
  return { write: (bytes) => void socket.write(bytes), bufferedBytes: 0, close: () => void socket.destroy() }
}
