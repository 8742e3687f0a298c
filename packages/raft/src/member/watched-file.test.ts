import { expect, it } from 'vitest'
import type { FileHandle } from '../ports/file-system.js'
import { WatchedFile } from './watched-file.js'

const SECTOR = 512

/** A watched file of a fixed size, whose bytes the test can change as another program would. */
function watched(size: number) {
  const disk = new Uint8Array(size)
  const file = new WatchedFile('data/file', () => ({
    status: () => ({ isAtPath: true, size }),
    read: (position, length) => disk.slice(position, position + length),
    release: () => undefined,
  }))
  file.hold()
  const inner: Pick<FileHandle, 'write'> = { write: (position, data) => disk.set(data, position) }
  const handle = file.writeThrough(inner as FileHandle, () => null)
  const writeSector = (number: number, value: number): void => handle.write(number * SECTOR, new Uint8Array(SECTOR).fill(value))
  return { disk, file, handle, writeSector }
}

it('still checks a batch after the marker behind it has been replaced', () => {
  const { disk, file, writeSector } = watched(8 * SECTOR)
  writeSector(1, 1)
  writeSector(2, 2)
  writeSector(2, 3)
  disk[SECTOR] = 0
  expect(file.inspect()).toBe('cut or overwritten')
})

it('keeps the samples of an inspection while later writes reuse their memory', () => {
  const { disk, file, writeSector } = watched(8 * SECTOR)
  for (const number of [1, 2]) writeSector(number, number)
  expect(file.inspect()).toBeNull()
  for (const number of [3, 4, 5]) writeSector(number, number)
  disk[SECTOR] = 0
  expect(file.inspect()).toBe('cut or overwritten')
})

it('compares only the bytes of a short write, not those that its sample held before', () => {
  const { file, handle, writeSector } = watched(8 * SECTOR)
  for (const number of [1, 2]) writeSector(number, number)
  handle.write(4 * SECTOR, Uint8Array.of(9))
  expect(file.inspect()).toBeNull()
})

it('knows the latest contents of a small record, even if the caller reuses its buffer', () => {
  const { disk, file, handle } = watched(52)
  const record = new Uint8Array(52)
  for (const value of [1, 2]) handle.write(0, record.fill(value))
  record.fill(3)
  expect(file.inspect()).toBeNull()
  disk[51] = 1
  expect(file.inspect()).toBe('cut or overwritten')
})
