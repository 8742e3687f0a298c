/** A host's end of the calls between hosts: it serves those for its members, and keeps a route to each group that it has called. */
import { BalsaError } from '@balsa/util/internal'
import type { MemberId } from '../../base/types.js'
import { CallGuards } from '../../replica/calls/calls.js'
import { newStreamId } from '../../wire/replica-messages.js'
import { type ListedGroup, unknownGroup } from '../group-list.js'
import { type Parcel, ParcelKind } from '../link-messages.js'
import type { CallPorts } from './call-ports.js'
import { CallServer } from './call-server.js'
import type { SharedByExchanges } from './exchange.js'
import { GroupRoute } from './group-route.js'

/** In heartbeats: how long `close` waits for the calls in flight. */
const CLOSING_PATIENCE = 6
const CLOSING_POLL_MS = 10

export const hostStopped = (): BalsaError => new BalsaError('STOPPED', 'this host has stopped')

export class GroupCalls {
  readonly ports: CallPorts
  readonly #shared: SharedByExchanges
  readonly #guards: CallGuards
  /** By the group's id. */
  readonly #routes = new Map<number, GroupRoute>()
  /** By the address of their responses. It includes the routes of former groups, while they have calls in flight. */
  readonly #listening = new Map<MemberId, GroupRoute>()
  #isClosed = false

  constructor(ports: CallPorts) {
    this.ports = ports
    const stream = newStreamId(ports.random)
    let sequence = 0
    this.#shared = { server: new CallServer(ports), nextMessageId: () => ({ stream, sequence: ++sequence }) }
    this.#guards = new CallGuards(ports.clock)
  }

  /** Throws STOPPED. */
  routeTo(group: ListedGroup): GroupRoute {
    if (this.#isClosed) throw hostStopped()
    const known = this.#routes.get(group.id)
    if (known !== undefined) return Object.assign(known, { group })
    const route = new GroupRoute(this.ports, this.#guards, this.#shared, group)
    this.#routes.set(group.id, route)
    this.#listening.set(route.exchange.id, route)
    return route
  }

  receive(host: MemberId, parcel: Parcel): void {
    if (parcel.kind === ParcelKind.requests) this.#shared.server.receive(host, parcel)
    else this.#listening.get(parcel.to)?.exchange.receive(parcel.message)
  }

  onHostLost(host: MemberId): void {
    for (const { exchange } of this.#listening.values()) exchange.onHostLost(host)
  }

  /** Call it when the list has changed. */
  followList(): void {
    for (const [address, route] of this.#listening) {
      const { id, name } = route.group
      const listed = this.ports.list.groups.get(name)
      if (!route.isClosed && listed?.id === id) route.group = listed
      else if (!route.isClosed) {
        this.#routes.delete(id)
        route.close(unknownGroup(name))
      }
      if (!route.isClosed || !route.exchange.isIdle) continue
      route.exchange.close()
      this.#listening.delete(address)
    }
  }

  /** Refuses further calls, and waits briefly for those in flight. */
  async close(): Promise<void> {
    const { clock, heartbeatIntervalMs } = this.ports
    const routes = [...this.#listening.values()]
    this.#isClosed = true
    for (const route of routes) route.close(hostStopped())
    const endMs = clock.now() + CLOSING_PATIENCE * heartbeatIntervalMs
    while (clock.now() < endMs && routes.some((route) => route.hasCallsInFlight))
      await new Promise<void>((resolve) => clock.setTimer(CLOSING_POLL_MS, resolve))
    for (const { exchange } of routes) exchange.close()
    this.#guards.stop()
  }
}
