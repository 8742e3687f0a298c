/// <reference types="node" />
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { FRAME_OVERHEAD_BYTES, MessageQueue } from './message-queue.js'

describe('MessageQueue', () => {
  it('behaves like an array, and counts bytes', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.oneof({ weight: 3, arbitrary: fc.nat({ max: 50 }) }, { weight: 2, arbitrary: fc.constant('shift' as const) }), {
          maxLength: 200,
        }),
        (steps) => {
          const queue = new MessageQueue()
          const model: Uint8Array[] = []
          for (const step of steps) {
            if (step === 'shift') {
              expect(queue.shift()).toBe(model.shift())
            } else {
              const message = new Uint8Array(step)
              queue.push(message)
              model.push(message)
            }
            expect(queue.length).toBe(model.length)
            expect(queue.bytes).toBe(model.reduce((sum, { length }) => sum + length + FRAME_OVERHEAD_BYTES, 0))
          }
          expect(queue.clear()).toBe(model.length)
          expect([queue.length, queue.bytes]).toEqual([0, 0])
        },
      ),
    )
  })

  it('keeps its order across internal compaction', () => {
    const queue = new MessageQueue()
    for (let length = 0; length < 5000; length++) queue.push(new Uint8Array(length % 251))
    for (let length = 0; length < 5000; length++) expect(queue.shift()?.length).toBe(length % 251)
    expect(queue.bytes).toBe(0)
  })

  it('releases a dequeued message while others are still queued', async () => {
    const queue = new MessageQueue()
    const left = [1, 2, 3].map((length) => {
      const message = new Uint8Array(length)
      queue.push(message)
      return new WeakRef(message)
    })
    queue.push(new Uint8Array(4))
    for (let length = 1; length <= 3; length++) expect(queue.shift()?.length).toBe(length)
    // Yield first, because a WeakRef's target stays alive until the current job ends.
    await new Promise((resolve) => setImmediate(resolve))
    setFlagsFromString('--expose-gc')
    runInNewContext('gc')()
    expect(left.map((message) => message.deref())).toEqual([undefined, undefined, undefined])
    expect(queue.shift()?.length).toBe(4)
  })
})
