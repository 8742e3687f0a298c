import { rm } from 'node:fs/promises'
import { expect, it } from 'vitest'
import { NodeFileSystem } from '../fs/node-file-system.js'
import { damage, digestOf, fixture, newDirectory, open, plant } from './disk-backend.test-support.js'
import { verifyTables } from './tables-directory.js'
import { ValuePatcher } from './value-patcher.js'

const { bytes, digest } = fixture('buffered')

async function store({ isNewer = false } = {}): Promise<string> {
  const dataDir = await newDirectory()
  await plant(new NodeFileSystem(), `${dataDir}/tables`, bytes)
  const backend = await open(`${dataDir}/tables`)
  if (isNewer) {
    backend.write(9, (batch) => {
      batch.put('current', 'key0302', Buffer.from('newer'.padEnd(60)))
      batch.put('history', 'key0001', Buffer.from('newer'.padEnd(20_000)))
    })
  }
  await backend.close()
  await rm(`${dataDir}/tables/CURRENT`)
  return dataDir
}

it('repairs corrupt values from a peer, but never from a newer value', async () => {
  const [own, newer, same] = [await store(), await store({ isNewer: true }), await store()]
  expect(await new ValuePatcher(own).findDamage()).toBeNull()
  for (const text of ['value 151;', 'large 1;'.padEnd(500)]) await damage(`${own}/tables`, text)
  await expect(verifyTables(own)).rejects.toMatchObject({ code: 'CORRUPT' })
  const found = await new ValuePatcher(own).findDamage()
  const answers = await Promise.all([own, newer, same].map((each) => new ValuePatcher(each).copiesFor(found?.request ?? new Uint8Array(0))))
  expect([found?.canPatch(answers.slice(0, 2)), await found?.patch(answers.slice(0, 2))]).toEqual([false, false])
  expect([found?.canPatch(answers), await found?.patch(answers)]).toEqual([true, true])
  expect(await verifyTables(own)).toMatchObject({ appliedIndex: 3 })
  expect(digestOf(await open(`${own}/tables`))).toBe(digest)
})
