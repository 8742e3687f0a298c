/**
 * The adapter of one Socket.IO namespace. All servers share a channel for it, and each has a channel for the responses to its requests.
 *
 * Socket.IO's base class learns of other servers from their heartbeats, so a new or isolated adapter would answer `fetchSockets` from its
 * own sockets alone. Each adapter therefore also keeps an expiring key, and reads those keys before a request to all servers.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Watch } from '@balsa/kv'
import { BalsaError, messageOf } from '@balsa/raft'
import {
  Adapter,
  type BroadcastOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Room,
} from 'socket.io-adapter'
import { digestOf, keyOf, toTtlMs } from './adapter-store.js'
import { pack, unpack } from './binary-json.js'
import type { AdapterStore } from './promised-store.js'

const RETRY_MS = 1000

export interface Heartbeats {
  readonly heartbeatInterval: number
  readonly heartbeatTimeout: number
}

type Outgoing = Parameters<ClusterAdapterWithHeartbeat['publish']>[0]
type Packet = Extract<ClusterMessage, { type: MessageType.BROADCAST }>['data']['packet']

const isLocal = ({ flags }: BroadcastOptions): boolean => flags?.local === true
const locally = (options: BroadcastOptions): BroadcastOptions => ({ ...options, flags: { ...options.flags, local: true } })
const encoded = ({ rooms, except = new Set(), flags = {} }: BroadcastOptions) => ({ rooms: [...rooms], except: [...except], flags })
const isStopped = (error: unknown): boolean => error instanceof BalsaError && error.code === 'STOPPED'

export class SocketAdapter extends ClusterAdapterWithHeartbeat {
  readonly #store: AdapterStore
  readonly #servers: AdapterStore
  readonly #name: string
  readonly #heartbeats: Heartbeats
  readonly #closing = new AbortController()
  /** The current attempt to join the other servers. It rejects if this adapter cannot receive responses. */
  #joining: Promise<unknown> | null = null
  #renewals: NodeJS.Timeout | undefined
  /** The servers that had a key at the last read. */
  #listed: ReadonlySet<string> = new Set()
  #hasWarned = false

  constructor(namespace: { readonly name: string }, store: AdapterStore, heartbeats: Heartbeats) {
    super(namespace, heartbeats)
    this.#store = store
    this.#name = namespace.name
    this.#servers = store.namespace(`servers/${digestOf(namespace.name)}/`)
    this.#heartbeats = heartbeats
  }

  /** Older versions of Socket.IO never call `init`, so `createAdapter` does. Only the first call has an effect. */
  override init(): void {
    if (this.#joining === null) void this.#run()
  }

  override close(): void {
    if (this.#closing.signal.aborted) return
    super.close()
    clearInterval(this.#renewals)
    this.#closing.abort()
    // The key expires if this fails.
    this.#servers.delete(this.uid).catch(() => undefined)
  }

  // The base class acts on local sockets only after it has published. These four act at once, as with a single server or Redis. Otherwise
  // `io.emit('bye')` would miss a socket that is disconnected in the next line, and local clients would wait through an election.

  override broadcast(packet: Packet, options: BroadcastOptions): Promise<void> {
    if (!isLocal(options)) this.publish({ type: MessageType.BROADCAST, data: { packet, opts: encoded(options) } })
    return super.broadcast(packet, locally(options))
  }

  override addSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    if (!isLocal(options)) this.publish({ type: MessageType.SOCKETS_JOIN, data: { opts: encoded(options), rooms } })
    return super.addSockets(locally(options), rooms)
  }

  override delSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    if (!isLocal(options)) this.publish({ type: MessageType.SOCKETS_LEAVE, data: { opts: encoded(options), rooms } })
    return super.delSockets(locally(options), rooms)
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    if (!isLocal(options)) this.publish({ type: MessageType.DISCONNECT_SOCKETS, data: { opts: encoded(options), close } })
    return super.disconnectSockets(locally(options), close)
  }

  /** Socket.IO does not catch a rejection of this method. Infinity makes the broadcast that waits for all servers time out instead. */
  override serverCount(): Promise<number> {
    return this.#discover().then(
      () => super.serverCount(),
      () => Number.POSITIVE_INFINITY,
    )
  }

  override async fetchSockets(options: BroadcastOptions): Promise<unknown[]> {
    if (isLocal(options)) return Adapter.prototype.fetchSockets.call(this, options)
    await this.#discover()
    return super.fetchSockets(options)
  }

  override async serverSideEmit(packet: unknown[]): Promise<unknown> {
    const acknowledge = packet.at(-1) as ((error: unknown, responses: unknown[]) => unknown) | undefined
    if (typeof acknowledge === 'function') {
      try {
        await this.#discover()
      } catch (error) {
        return acknowledge(error, [])
      }
    }
    return super.serverSideEmit(packet)
  }

  override publish(message: Outgoing): void {
    if (!this.#closing.signal.aborted) super.publish(message)
  }

  protected async doPublish(message: ClusterMessage): Promise<string> {
    await this.#send(`all/${keyOf(this.#name)}`, message)
    // The offset is for connection state recovery, which this adapter does not offer.
    return ''
  }

  protected doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    return this.#send(`server/${requester}`, response)
  }

  async #send(channel: string, message: ClusterMessage | ClusterResponse): Promise<void> {
    try {
      await this.#store.channel(channel).publish(pack(message))
      this.#hasWarned = false
    } catch (error) {
      this.#report(error)
    }
  }

  /** Receives until the adapter or its store is closed, and subscribes again after an error. */
  async #run(): Promise<void> {
    const { signal } = this.#closing
    while (!signal.aborted) {
      const attempt = new AbortController()
      const end = (): void => attempt.abort()
      signal.addEventListener('abort', end)
      try {
        const joining = this.#join(attempt.signal)
        this.#joining = joining
        await Promise.all(await joining)
        this.close()
      } catch (error) {
        end()
        if (isStopped(error)) this.close()
        this.#report(error)
        await sleep(RETRY_MS, undefined, { signal }).catch(() => undefined)
      }
      signal.removeEventListener('abort', end)
    }
  }

  /** Returns the loops that receive. The server's key is written after it has subscribed, so a server that has a key will respond. */
  async #join(signal: AbortSignal): Promise<Promise<void>[]> {
    const names = [`all/${keyOf(this.#name)}`, `server/${this.uid}`]
    const subscriptions = await Promise.all(names.map((name) => this.#store.channel(name).subscribe({ signal })))
    signal.throwIfAborted()
    super.init()
    this.#renewals ??= setInterval(
      () => void this.#register().catch((error: unknown) => this.#report(error)),
      this.#heartbeats.heartbeatInterval,
    )
    await this.#register()
    return subscriptions.map((messages) => this.#receive(messages))
  }

  async #register(): Promise<void> {
    await this.#servers.put(this.uid, 'true', { ttlMs: toTtlMs(this.#heartbeats.heartbeatTimeout) })
  }

  /** Tells the base class which servers exist now. */
  async #discover(): Promise<void> {
    await this.#joining
    const listed = new Set<string>()
    for await (const entry of this.#servers.entries({ prefix: '' }, { keysOnly: true })) listed.add(entry.keyText())
    for (const uid of listed) this.#heardFrom(uid)
    for (const uid of this.#listed) if (!listed.has(uid)) this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid, nsp: this.#name })
    this.#listed = listed
  }

  #heardFrom(uid: string): void {
    this.onMessage({ type: MessageType.HEARTBEAT, uid, nsp: this.#name })
  }

  async #receive(messages: Watch<unknown>): Promise<void> {
    for await (const message of messages) {
      try {
        this.#handle(unpack(message) as ClusterMessage)
      } catch (error) {
        this.#report(error)
      }
    }
  }

  #handle(message: ClusterMessage): void {
    if (message.uid === this.uid) return
    if (message.type !== MessageType.BROADCAST || message.data.requestId !== undefined) return this.onMessage(message)
    // The base class would add an offset to the event's arguments if the server has `connectionStateRecovery`.
    const { packet, opts } = message.data
    this.#heardFrom(message.uid)
    super
      .broadcast(packet, locally({ ...opts, rooms: new Set(opts.rooms), except: new Set(opts.except) }))
      .catch((error: unknown) => this.#report(error))
  }

  /** Emits `error`. Without a listener it warns instead, once until a message has been published again. */
  #report(error: unknown): void {
    if (this.#closing.signal.aborted || isStopped(error)) return
    if (this.listenerCount('error') > 0) return void this.emit('error', error)
    if (!this.#hasWarned)
      process.emitWarning(`Socket.IO namespace ${JSON.stringify(this.#name)} may have lost events: ${messageOf(error)}`, 'BalsaWarning')
    this.#hasWarned = true
  }
}
