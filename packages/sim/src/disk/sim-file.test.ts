import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { DROPPED, SimFile } from './sim-file.js'

const bytes = (value: number): Uint8Array => new Uint8Array(512).fill(value)

function durableByte(file: SimFile, position: number): number {
  file.crash('lost', new SeededRandom(1))
  return file.read(position, 1)[0] ?? -1
}

describe('SimFile', () => {
  it('restores the data of an injected lost write if no durable batch follows it, because no log could detect that loss', () => {
    const file = new SimFile()
    file.write(1024, bytes(1), DROPPED)
    file.sync(file.writeCount)
    expect(durableByte(file, 1024)).toBe(1)
  })

  it('does not restore the data of an injected lost write if a later write has overwritten the same range', () => {
    const file = new SimFile()
    file.write(1024, bytes(1), DROPPED)
    file.sync(file.writeCount)
    file.write(1024, bytes(2))
    file.sync(file.writeCount)
    expect(durableByte(file, 1024)).toBe(2)
  })
})
