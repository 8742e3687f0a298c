import { expect, it, onTestFinished, vi } from 'vitest'
import { LmdbFile } from '../lmdb/lmdb-file.js'
import { newDirectory, open } from '../lmdb-backend.test-support.js'

it('a large value comes and goes between two moments of the disk, in a young store that somebody looks at', async () => {
  const told = vi.spyOn(console, 'error')
  const backend = await open(await newDirectory())
  const moment = backend.snapshot()
  backend.write(1, (batch) => {
    for (let at = 0; at < 5; at++) batch.put('current', `k${at}`, new Uint8Array(1500))
  })
  await backend.flush()
  // Of units of their own. In one transaction LMDB would give that up, and say so.
  backend.write(2, (batch) => batch.put('history', 'large', new Uint8Array(1_100_000)))
  backend.write(3, (batch) => batch.delete('history', 'large'))
  await backend.flush()
  moment.close()
  expect(told).not.toHaveBeenCalled()
  expect(backend.durableIndex).toBe(3)
  expect(backend.get('history', 'large')).toBeUndefined()
})

it.each([
  ['is packed piece by piece, and written in one transaction of the thread', 'k', [[20], 0]],
  ['is put aside in pieces when the thread cannot have it', 'k'.repeat(3000), [[], 1]],
])('a batch of a few very large values %s', async (_, prefix, expected) => {
  const directory = await newDirectory()
  const backend = await open(directory)
  const [packed, large] = [vi.spyOn(LmdbFile.prototype, 'appendPacked'), vi.spyOn(LmdbFile.prototype, 'appendLarge')]
  onTestFinished(() => [packed, large].forEach((spy) => spy.mockRestore()))
  const numbers = Array.from({ length: 20 }, (_, at) => at)
  backend.write(1, (batch) => {
    for (const at of numbers) batch.put('current', prefix + at, new Uint8Array(500_000).fill(at))
  })
  await backend.close()
  expect([packed.mock.calls.map(([pieces]) => pieces.length), large.mock.calls.length]).toEqual(expected)
  const again = await open(directory)
  expect([again.appliedIndex, numbers.map((at) => again.get('current', prefix + at)?.at(-1))]).toEqual([1, numbers])
})
