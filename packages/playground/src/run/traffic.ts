/** The network as the user sees it: partitions, and messages in flight that can be dropped. */
import type { SimStreams, World } from '@balsa/sim/internal'
import { areConnected, CLIENTS, LIMITS, ActionRefusal } from '../actions.js'
import type { MessageView } from '../protocol.js'
import { describeMessage } from './describe.js'

interface Flight extends Pick<MessageView, 'id' | 'from' | 'to' | 'sentMs' | 'arrivalMs'> {
  readonly bytes: Uint8Array
  /** Discards the message. Null if a partition has already discarded it. */
  readonly drop: (() => void) | null
}

const IDS = Array.from({ length: LIMITS.memberId }, (_, at) => at + 1)
/** Extra delay per unit of difference between two member IDs, so that a broadcast reaches the members one after another. */
const MS_PER_HOP = 2

export class Traffic {
  groups: readonly string[] = []
  readonly #world: World
  readonly #streams: SimStreams
  #flights: Flight[] = []
  #nextId = 1

  constructor(world: World, streams: SimStreams) {
    this.#world = world
    this.#streams = streams
    const { network } = world
    for (const from of IDS) for (const to of IDS) network.link(from, to).extraDelayMs = MS_PER_HOP * Math.abs(from - to)
    network.onTransit = ({ from, to }, bytes, arrivalMs, drop) => this.#add({ from, to, bytes, arrivalMs, drop })
  }

  /** Records a message sent across a partition, so that the user sees it leave although the network discards it at once. */
  sent(from: number, to: number, bytes: Uint8Array): void {
    if (areConnected(this.groups, from, to)) return
    this.#add({ from, to, bytes, arrivalMs: this.#world.nowMs + this.#world.network.conditions.delayMs, drop: null })
  }

  #add(flight: Omit<Flight, 'id' | 'sentMs'>): void {
    const { nowMs } = this.#world
    this.#flights = this.#flights.filter(({ arrivalMs }) => arrivalMs > nowMs)
    this.#flights.push({ ...flight, id: this.#nextId++, sentMs: nowMs })
  }

  get messages(): MessageView[] {
    return this.#flights.flatMap(({ bytes, drop, ...flight }) => {
      const content = flight.arrivalMs > this.#world.nowMs ? describeMessage(bytes) : null
      return content === null
        ? []
        : [{ ...flight, ...content, isLost: drop === null || !areConnected(this.groups, flight.from, flight.to) }]
    })
  }

  drop(id: number): MessageView {
    const message = this.messages.find((each) => each.id === id)
    if (message === undefined) throw new ActionRefusal('That message is not in flight.')
    this.#flights.find((flight) => flight.id === id)?.drop?.()
    this.#flights = this.#flights.filter((flight) => flight.id !== id)
    return message
  }

  partition(groups: readonly string[]): void {
    const { network } = this.#world
    const { silenced } = this.#streams
    this.groups = groups
    network.heal()
    silenced.clear()
    for (const to of IDS) {
      for (const from of IDS) if (!areConnected(groups, from, to)) network.link(from, to).cuts.add('partition')
      for (const [number, name] of CLIENTS.entries()) if (!areConnected(groups, name, to)) silenced.add(`${number} m${to}:client`)
    }
  }
}
