import { readFileSync, writeFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { dataFileIn, newDirectory, open } from '../lmdb-backend.test-support.js'
import { ValuePatcher } from './value-patcher.js'

async function storeWith(value: string): Promise<{ patcher: ValuePatcher; path: string }> {
  const dataDir = await newDirectory()
  const backend = await open(`${dataDir}/tables`)
  backend.write(1, (batch) => batch.put('current', 'key\xff', Buffer.from(value)))
  await backend.flush()
  await backend.close()
  return { patcher: new ValuePatcher(dataDir), path: await dataFileIn(`${dataDir}/tables`) }
}

it.each([
  ['a small value', 20, 3],
  ['a large value', 20_000, 10_000],
  ['a checksum', 20, 21],
])('restores %s from an equal copy, and from no other version', async (_, length, offset) => {
  const value = 'version 1'.padEnd(length)
  const [own, same, newer] = [await storeWith(value), await storeWith(value), await storeWith('version 2'.padEnd(length))]
  expect(await own.patcher.findDamage()).toBeNull()
  const original = readFileSync(own.path)
  const at = original.indexOf(value) + offset
  writeFileSync(own.path, Buffer.from(original).fill(original.readUInt8(at) ^ 1, at, at + 1))
  const damage = await own.patcher.findDamage()
  const answers = await Promise.all([own, newer, same].map(({ patcher }) => patcher.copiesFor(damage?.request ?? new Uint8Array(0))))
  expect(await damage?.patch(answers.slice(0, 2))).toBe(false)
  expect(await damage?.patch(answers)).toBe(true)
  expect(readFileSync(own.path).equals(original)).toBe(true)
})
