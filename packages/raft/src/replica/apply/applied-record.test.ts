import { describe, expect, it } from 'vitest'
import { crc32 } from '../../log/crc32.js'
import { MemoryFileSystem } from '../../testing/memory/memory-file-system.js'
import { asIndex, asTerm } from '../../base/types.js'
import { AppliedRecord, type AppliedRecordOptions } from './applied-record.js'

const POINT = { index: asIndex(7), term: asTerm(2), memberTerm: asTerm(3), isExact: true }

async function written() {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/data')
  const open = (options: Partial<AppliedRecordOptions> = {}, lastIndex = 9) =>
    AppliedRecord.open({ fileSystem, directory: '/data', crc32, incarnation: 1, bootId: 'first', ...options }, lastIndex)
  const record = await open()
  record.write(POINT)
  return { fileSystem, record, open }
}

describe('AppliedRecord', () => {
  it.each([
    [{}, POINT],
    [{ bootId: 'second' }, { ...POINT, isExact: false }],
    [{ bootId: undefined }, { ...POINT, isExact: false }],
    [{ incarnation: 2 }, { index: 0, isExact: false }],
  ])('trusts the record after a crash only within the same boot and incarnation (%j)', async (options, expected) => {
    const { record, open } = await written()
    expect(record.recovered).toBeNull()
    expect((await open(options)).recovered).toMatchObject(expected)
  })

  it('trusts the record after a clean stop, but not after a power loss during the next run', async () => {
    const { fileSystem, record, open } = await written()
    await record.close(9)
    await (await fileSystem.open('/data/applied', 'readwrite')).datasync()
    const next = await open({ bootId: 'second' })
    expect(next.recovered).toEqual(POINT)
    next.write({ ...POINT, index: asIndex(8) })
    fileSystem.crash()
    expect((await open({ bootId: 'third' })).recovered).toEqual({ ...POINT, isExact: false })
  })

  it('does not trust the record if the log has grown since the clean stop', async () => {
    const { record, open } = await written()
    await record.close(9)
    expect((await open({}, 10)).recovered).toEqual({ ...POINT, isExact: false })
  })

  it('reports index 0 if the record is corrupt', async () => {
    const { fileSystem, open } = await written()
    fileSystem.flipBit('/data/applied', 22, 1)
    expect((await open()).recovered).toMatchObject({ index: 0, isExact: false })
  })

  it('deletes the record if a full disk prevents updating it', async () => {
    const { fileSystem, record, open } = await written()
    fileSystem.failNext({ operation: 'write', code: 'ENOSPC' })
    record.write({ ...POINT, index: asIndex(8) })
    await record.close(9)
    expect((await open()).recovered).toBeNull()
  })
})
