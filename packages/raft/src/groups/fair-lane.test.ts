import { expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { FairLane, MAX_GROUP_BYTES, WINDOW_BYTES } from './fair-lane.js'
import { decodeLinkMessage } from './link-messages.js'

const CHUNK = new Uint8Array(256 * 1024)

function openLane() {
  const clock = new ManualClock()
  const [senders, marks]: [number[], number[]] = [[], []]
  const send = (bytes: Uint8Array): void => {
    const message = decodeLinkMessage(bytes)
    if (message.type === 'parcels') senders.push(...message.parcels.map(({ from }) => from))
  }
  const lane = new FairLane({ clock, send, mark: (position) => marks.push(position) })
  const queue = (from: number, count: number): void => {
    for (let left = count; left > 0; left--) lane.send({ to: asMemberId(9), from: asMemberId(from), kind: 0, message: CHUNK })
  }
  const drain = (): void => {
    for (let mark = marks.shift(); mark !== undefined; mark = marks.shift()) lane.onEcho(mark)
  }
  return { clock, lane, senders, marks, queue, drain }
}

const WINDOW = WINDOW_BYTES / CHUNK.length

it("lets a group's messages pass another group's backlog", () => {
  const { senders, queue, drain } = openLane()
  queue(1, 40)
  queue(2, 2)
  expect(senders).toHaveLength(WINDOW)
  drain()
  expect(senders.slice(WINDOW, WINDOW + 5)).toEqual([1, 2, 1, 2, 1])
  expect(senders).toHaveLength(42)
})

it('drops only the messages of the group that exceeds its bound', () => {
  const { senders, queue, drain } = openLane()
  queue(1, 200)
  queue(2, 1)
  drain()
  expect(senders.filter((from) => from === 1)).toHaveLength(WINDOW + MAX_GROUP_BYTES / CHUNK.length)
  expect(senders).toContain(2)
})

it('recovers from lost marks, and ignores an echo that was meant for an earlier process', () => {
  const { clock, lane, senders, marks, queue, drain } = openLane()
  queue(1, WINDOW + 1)
  marks.length = 0
  lane.onEcho(100 * WINDOW_BYTES)
  expect(senders).toHaveLength(WINDOW)
  clock.advance(1000)
  drain()
  expect(senders).toHaveLength(WINDOW + 1)
})
