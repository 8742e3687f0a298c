import { SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { Encoder, encodeValue } from '../../../node/src/replica/values.js'
import { applyChanges } from './changes.js'
import { Draft } from './draft.js'
import { DIRECT } from './editor.js'
import { fresh, randomCommand } from './random-commands.test-support.js'
import { Captures, collect, decodeInSlices } from './slices.js'
import { runCommand } from './transaction.js'

it.each([1, 2, 3])('Encoder encodes the state as it was at the start, even if it changes between chunks (seed %i)', (seed) => {
  const [random, state] = [new SeededRandom(seed), fresh()]
  for (let round = 0; round < 20; round++) {
    const [expected, encoder, bytes] = [encodeValue(state), new Encoder(state), [] as number[]]
    while (!encoder.isDone) {
      const { changes } = runCommand(state, randomCommand(random), { draft: new Draft() })
      applyChanges(state, changes, DIRECT, (object) => encoder.preserve(object))
      bytes.push(...encoder.next(1))
    }
    expect(bytes).toEqual([...expected])
  }
})

it('encoding and decoding pause inside one large array, and preserve shared references across pauses', async () => {
  let pauses = 0
  const pause = async () => {
    pauses++
  }
  const items = Array.from({ length: 140_000 }, (_, n) => ({ n }))
  const parts = await collect(new Captures(pause).encode([...items, items[0], items.at(-1)]))
  expect(pauses).toBeGreaterThan(15)
  pauses = 0
  const copy = (await decodeInSlices([Buffer.concat(parts)], pause)) as unknown[]
  expect(pauses).toBeGreaterThan(15)
  expect([copy.at(-2) === copy[0], copy.at(-1) === copy.at(-3), copy.at(-1)]).toEqual([true, true, { n: 139_999 }])
})
