import { encodeCommand, KvStateMachine, MemoryBackend, type TableReader } from '@balsa/kv'
import { asIndex, asTerm, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { hold, isPooled, acquire, release } from './buffer-pool.js'
import { open, newDirectory } from '../lmdb-backend.test-support.js'
import { Slab } from '../memtable/slab.js'

const NOTHING = new Uint8Array(0)
const BYTES = 5000

describe('pooled memory', () => {
  it('is used again when neither the writer nor a slab needs it', () => {
    const first = acquire(BYTES, NOTHING)
    const slabs = [new Slab(), new Slab()]
    for (const slab of slabs) slab.add(first.subarray(0, 2000))
    slabs[0]?.giveBack()
    const second = acquire(BYTES, first)
    expect(second.buffer).not.toBe(first.buffer)
    slabs[1]?.giveBack()
    const third = acquire(BYTES, second)
    expect(third.buffer).toBe(first.buffer)
    expect([isPooled(third), isPooled(NOTHING), isPooled(second)]).toEqual([true, false, false])
  })

  it('is not used again while a slab has it in the place of another, and what was read of it stays as it was', () => {
    const first = acquire(BYTES, NOTHING)
    const second = acquire(BYTES, NOTHING).fill(2)
    const slab = new Slab()
    const place = slab.replace(slab.add(first), second)
    const other = acquire(BYTES, second)
    expect(other.buffer).not.toBe(second.buffer)
    const read = slab.read(place)
    slab.giveBack()
    const again = [acquire(BYTES, NOTHING), acquire(BYTES, NOTHING)]
    expect(again.some(({ buffer }) => buffer === second.buffer)).toBe(true)
    for (const memory of again) memory.fill(3)
    expect(read).toEqual(new Uint8Array(BYTES).fill(2))
  })

  it('is not used again as long as a slab is kept for readers', () => {
    const first = acquire(BYTES, NOTHING)
    const slab = new Slab()
    const place = slab.add(first.fill(1))
    slab.keep()
    slab.giveBack()
    acquire(BYTES, first).fill(2)
    acquire(BYTES, NOTHING).fill(3)
    expect(slab.read(place)).toEqual(new Uint8Array(BYTES).fill(1))
  })

  it('leaves alone what was never pooled', () => {
    const own = new Uint8Array(BYTES)
    release([own.buffer])
    expect([isPooled(own), acquire(BYTES, own).buffer === own.buffer]).toEqual([false, false])
    hold(own.buffer)
    expect(isPooled(own)).toBe(true)
  })
})

const historyOf = (tables: TableReader): string =>
  tables
    .page('history', { from: '', to: null }, Number.MAX_SAFE_INTEGER)
    .map(({ key, value }) => `${Buffer.from(key, 'latin1').toString('hex')} ${Buffer.from(value).toString('latin1')}`)
    .join('\n')

describe('the history on disk', () => {
  it.each([1, 1_000_000])(
    'is what it is in memory while blocks of it use the same memory, %i changes for a thread',
    async (threadChanges) => {
      const random = new SeededRandom(20_261_221)
      const below = (limit: number): number => Math.floor(random.next() * limit)
      const disk = await open(await newDirectory(), { threadChanges })
      const memory = new MemoryBackend()
      const machines = [disk, memory].map((backend) => new KvStateMachine({ backend, maxHistoryRevisions: 3000 }))
      const seen: { readonly text: string; readonly read: () => string }[] = []
      let index = 0
      for (let round = 0; round < 24; round++) {
        for (let batch = 0; batch < 20; batch++) {
          const commands = Array.from({ length: 1 + below(60) }, () => {
            const key = Buffer.from(`key ${below(500)}`)
            const value = new Uint8Array(below(100) === 0 ? below(20_000) : below(400)).fill(below(256))
            const command = encodeCommand({ type: 'put', stamp: null, key, value })
            return { index: asIndex(++index), term: asTerm(1), timeMs: index, command }
          })
          for (const machine of machines) machine.applyAtOnce(commands)
        }
        if (round % 4 === 0) {
          const snapshot = disk.snapshot()
          seen.push({ text: historyOf(snapshot), read: () => historyOf(snapshot) })
        }
        if (round % 3 !== 0) continue
        await disk.flush()
        expect(historyOf(disk)).toBe(historyOf(memory))
      }
      for (const { text, read } of seen) expect(read()).toBe(text)
    },
  )
})
