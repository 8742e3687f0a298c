import { describe, expect, it } from 'vitest'
import { Growth, type Overgrown } from './growth.js'

function watched(usedBytes: number, sizeBytes: number) {
  const file = { sizeBytes, usedBytes }
  const told: Overgrown[] = []
  const calls = { defragment: 0 }
  const growth = new Growth(file, {
    needlessBytes: 100,
    defragment: async () => void calls.defragment++,
    onOvergrown: (overgrown) => void told.push(overgrown),
  })
  /** Answers how often it was defragmented so far. */
  const grow = (bytes: number, isShared = false): number => {
    file.sizeBytes += bytes
    growth.look(isShared)
    return calls.defragment
  }
  return { file, told, grow }
}

describe('the growth of a data file', () => {
  it('counts from where more than half is free, and anew after each try', () => {
    const { told, grow } = watched(1000, 1000)
    expect([grow(1000), grow(60), grow(39), grow(1), grow(99), grow(1)]).toEqual([0, 0, 0, 1, 1, 2])
    expect(told[0]).toMatchObject({ sizeBytes: 2100, usedBytes: 1000 })
  })

  it('does not count what was free before, nor what came while the file was being sent', () => {
    const { grow } = watched(10, 5000)
    expect([grow(0), grow(5000, true), grow(99), grow(1)]).toEqual([0, 0, 0, 1])
  })

  it('is forgiven when the room was needed after all', () => {
    const { file, grow } = watched(10, 5000)
    grow(90)
    file.usedBytes = 4000
    grow(1)
    file.usedBytes = 10
    expect([grow(90), grow(10)]).toEqual([0, 1])
  })
})
