import { Socket } from 'node:net'
import { TURN_BYTES, Turns } from '@balsa/kv'
import { expect, it } from 'vitest'
import { Intake } from './read-throttle.js'

const deferred: (() => void)[] = []
const turns = new Turns({ defer: (callback) => void deferred.push(callback) })
const turn = async (): Promise<void> => deferred.splice(0).forEach((callback) => callback())

function connection(): { readonly socket: Socket; readonly intake: Intake } {
  const socket = new Socket()
  return { socket, intake: new Intake(socket, turns) }
}

it('reads one of those who send much in each turn, and everybody else at once', async () => {
  const all = [TURN_BYTES, TURN_BYTES / 2, 100].map((bytes) => {
    const { socket, intake } = connection()
    intake.took(bytes)
    intake.took(bytes)
    return socket
  })
  const paused = (): boolean[] => all.map((socket) => socket.isPaused())
  expect(paused()).toEqual([true, true, false])
  await turn()
  expect(paused()).toEqual([false, true, false])
  await turn()
  expect(paused()).toEqual([false, false, false])
})

it('reads on only when its turn has come and its client reads answers, in either order', async () => {
  const { socket, intake } = connection()
  const release = async (): Promise<void> => intake.release()
  for (const steps of [
    [turn, release],
    [release, turn],
  ]) {
    intake.took(TURN_BYTES)
    intake.hold()
    for (const step of steps) {
      expect(socket.isPaused()).toBe(true)
      await step()
    }
    expect(socket.isPaused()).toBe(false)
  }
})
