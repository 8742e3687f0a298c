import { Socket } from 'node:net'
import { Scheduler, TURN_BYTES } from '@balsa/machine/internal'
import { expect, it } from 'vitest'
import { ReadThrottle } from './read-throttle.js'

const deferred: (() => void)[] = []
let nowMs = 0
const scheduler = Scheduler.of({ now: () => nowMs, defer: (callback) => void deferred.push(callback) })
const turn = async (): Promise<void> => deferred.splice(0).forEach((callback) => callback())

function connection(): { readonly socket: Socket; readonly throttle: ReadThrottle } {
  const socket = new Socket()
  return { socket, throttle: new ReadThrottle(socket, scheduler, () => undefined) }
}

it('resumes one heavy sender per event-loop iteration, and never pauses light senders', async () => {
  const all = [TURN_BYTES, TURN_BYTES / 2, 100].map((bytes) => {
    const { socket, throttle } = connection()
    throttle.receive(new Uint8Array(bytes))
    throttle.receive(new Uint8Array(bytes))
    return socket
  })
  const paused = (): boolean[] => all.map((socket) => socket.isPaused())
  expect(paused()).toEqual([true, true, false])
  await turn()
  expect(paused()).toEqual([false, true, false])
  await turn()
  expect(paused()).toEqual([false, false, false])
})

it('resumes a held connection only after both `release` and a new time slice, in either order', async () => {
  const { socket, throttle } = connection()
  const release = async (): Promise<void> => throttle.release()
  for (const steps of [
    [turn, release],
    [release, turn],
  ]) {
    throttle.receive(new Uint8Array(TURN_BYTES))
    throttle.hold()
    for (const step of steps) {
      expect(socket.isPaused()).toBe(true)
      await step()
    }
    expect(socket.isPaused()).toBe(false)
  }
})

it("keeps input in order while the scheduler's request budget is exhausted", async () => {
  const socket = new Socket()
  const sizes: number[] = []
  const throttle = new ReadThrottle(socket, scheduler, ({ length }) => sizes.push(length))
  throttle.receive(new Uint8Array(1))
  nowMs += 21
  throttle.receive(new Uint8Array(10_000))
  throttle.receive(new Uint8Array(2))
  expect([sizes, socket.isPaused()]).toEqual([[1], true])
  while (throttle.hasBacklog) await turn()
  expect([sizes, socket.isPaused()]).toEqual([[1, 8192, 1808, 2], false])
})
