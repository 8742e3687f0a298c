import { expect, it } from 'vitest'
import { MemoryBackend } from './memory-backend.js'
import { verifiedStream } from './verified-stream.js'

it.each([
  [0, ['corrupt']],
  [1, [1, 2, 'corrupt']],
  [2, [1, 2, 3]],
])('when %d verifications succeed, the stream yields %j and closes the snapshot', async (successes, expected) => {
  let calls = 0
  const verify = (): Promise<void> => (calls++ < successes ? Promise.resolve() : Promise.reject(new Error('corrupt')))
  const tables = Object.assign(new MemoryBackend().snapshot(), { verify })
  const stream = verifiedStream(tables, async function* () {
    yield* [1, 2, 3].map((byte) => Uint8Array.of(byte))
  })
  const received: unknown[] = []
  try {
    for await (const [byte] of stream) received.push(byte)
  } catch (error) {
    received.push((error as Error).message)
  }
  expect(received).toEqual(expected)
  expect(() => tables.get('current', 'key')).toThrow('closed snapshot')
})
