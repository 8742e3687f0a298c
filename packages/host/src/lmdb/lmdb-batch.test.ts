import { encodeCommand, KvStateMachine } from '@balsa/kv'
import { asIndex, asTerm } from '@balsa/raft'
import { expect, it } from 'vitest'
import { newDirectory, open } from './lmdb-backend.test-support.js'

it('a watcher has each value of a batch, though values may be made in the same memory', async () => {
  const machine = new KvStateMachine({ backend: await open(await newDirectory()) })
  const request = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), startRevision: 0, previous: false, noPut: false, noDelete: false }
  const watcher = machine.watches.open(request, () => undefined)
  const put = (number: number) => encodeCommand({ type: 'put', stamp: null, key: Uint8Array.of(number), value: Uint8Array.of(number) })
  machine.applyAtOnce([1, 2, 3].map((number) => ({ index: asIndex(number), term: asTerm(1), timeMs: 0, command: put(number) })))
  const delivery = watcher.pull(Number.POSITIVE_INFINITY)
  expect(delivery?.type === 'events' && delivery.events.map(({ record }) => record?.value[0])).toEqual([1, 2, 3])
})
