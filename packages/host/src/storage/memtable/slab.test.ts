import { describe, expect, it } from 'vitest'
import { REMOVED, scratch, Slab } from './slab.js'

const valueOf = (length: number): Uint8Array => new Uint8Array(length).map((_, at) => (at + length) & 0xff)

describe('Slab', () => {
  it('gives back every value that was added, in both ways, over many chunks', () => {
    const slab = new Slab()
    const lengths = Array.from({ length: 20_000 }, (_, at) => (at * 7919) % 1400)
    const added = lengths.map((length) => ({ length, place: slab.add(valueOf(length)) }))
    for (const { length, place } of added) {
      expect(Buffer.compare(slab.read(place) as Uint8Array, valueOf(length))).toBe(0)
      expect(Buffer.compare(slab.view(place) as Uint8Array, valueOf(length))).toBe(0)
    }
    expect(slab.read(REMOVED)).toBe(undefined)
  })

  it('lets a large value take the place of an older one, unless somebody looks at that', () => {
    const slab = new Slab()
    const first = slab.add(valueOf(2000))
    const second = slab.replace(first, valueOf(3000))
    expect([second === first, slab.read(second)?.length]).toEqual([true, 3000])
    slab.keep()
    const third = slab.replace(second, valueOf(4000))
    expect([third === second, slab.read(second)?.length, slab.read(third)?.length]).toEqual([false, 3000, 4000])
    expect([slab.read(slab.replace(third, valueOf(10)))?.length, slab.read(third)?.length]).toEqual([10, 4000])
  })

  it.each([10, 1025, 16_384])('copies a value of %i bytes out of scratch memory, also in place of a large one', (length) => {
    const slab = new Slab()
    const memory = scratch(length) as Uint8Array
    memory.set(valueOf(length))
    const places = [slab.add(memory), slab.replace(slab.add(valueOf(20_000)), memory)]
    memory.fill(0)
    for (const place of places) expect(Buffer.compare(slab.read(place) as Uint8Array, valueOf(length))).toBe(0)
  })

  it('keeps a number with every value, and knows what was added since a moment', () => {
    const slab = new Slab()
    const lengths = [0, 300, 1024, 1025, 70_000]
    const older = lengths.map((length, at) => slab.add(valueOf(length), at * 0x1234_5678))
    const { mark } = slab
    const newer = lengths.map((length, at) => slab.add(valueOf(length), 0xffff_ffff - at))
    expect(older.map((place) => slab.noteAt(place))).toEqual(lengths.map((_, at) => at * 0x1234_5678))
    expect(newer.map((place) => slab.noteAt(place))).toEqual(lengths.map((_, at) => 0xffff_ffff - at))
    expect(older.map((place) => slab.isSince(mark, place))).toEqual(lengths.map(() => false))
    expect(newer.map((place) => slab.isSince(mark, place))).toEqual(lengths.map(() => true))
    expect([slab.isSince(mark, REMOVED), slab.isSince(new Slab().mark, REMOVED)]).toEqual([false, false])
    expect(newer.map((place) => slab.lengthAt(place))).toEqual(lengths)
    const again = slab.replace(Number(newer[4]), valueOf(2000), 7)
    expect([again, slab.noteAt(again), slab.lengthAt(again)]).toEqual([newer[4], 7, 2000])
  })

  it('has the memory of one that was given back, and what was read from that stays as it was', () => {
    const fill = (slab: Slab, byte: number): number[] => Array.from({ length: 20_000 }, () => slab.add(new Uint8Array(200).fill(byte)))
    const buffersOf = (slab: Slab, places: readonly number[]): Set<unknown> => new Set(places.map((place) => slab.view(place)?.buffer))
    const first = new Slab()
    const places = fill(first, 1)
    const buffers = buffersOf(first, places)
    const read = places.map((place) => first.read(place))
    first.giveBack()
    const second = new Slab()
    const again = fill(second, 2)
    expect([...buffersOf(second, again)].filter((buffer) => buffers.has(buffer)).length).toBeGreaterThan(2)
    for (const value of read) expect(value?.every((byte) => byte === 1)).toBe(true)
    for (const place of again) expect(second.read(place)?.[199]).toBe(2)
  })

  it('keeps its memory when it is given back while somebody looks at it', () => {
    const slab = new Slab()
    const places = Array.from({ length: 10_000 }, () => slab.add(new Uint8Array(200).fill(1)))
    slab.keep()
    slab.giveBack()
    const other = new Slab()
    for (let at = 0; at < 20_000; at++) other.add(new Uint8Array(200).fill(2))
    for (const place of places) expect(slab.read(place)?.[199]).toBe(1)
  })
})
