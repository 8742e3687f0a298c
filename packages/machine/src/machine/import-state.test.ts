import { expect, it } from 'vitest'
import { NO_AUTH } from '../model/auth-state.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { LARGE_REQUEST_BYTES } from '../model/limits.js'
import { DrivenMachine } from './driven-machine.test-support.js'
import { type ImportedChange, importState } from './import-state.js'

const put = (revision: number, bytes = 1, createRevision = 2): ImportedChange => ({
  revision,
  key: 'k',
  record: { createRevision, version: 1, lease: 0n, value: new Uint8Array(bytes) },
})
const deletion = (revision: number): ImportedChange => ({ revision, key: 'k', record: null })

async function imported(changes: ImportedChange[], compactedRevision = 0): Promise<number[]> {
  const machine = new DrivenMachine()
  await machine.restore(importState({ changes, compactedRevision, leases: [], auth: NO_AUTH }, new MemoryBackend()))
  return [machine.revision, machine.history.compactedRevision, machine.keys]
}

it("an import keeps the source's revision if the source is empty or was compacted past its last change", async () => {
  expect(await imported([])).toEqual([1, 0, 0])
  expect(await imported([put(2)], 1_000_204)).toEqual([1_000_204, 1_000_204, 1])
})

it('an import keeps only the last of several changes to a key in one revision', async () => {
  expect(await imported([put(2), deletion(2)])).toEqual([2, 0, 0])
  expect(await imported([put(2), deletion(3), put(3, 1, 3)])).toEqual([3, 3, 1])
})

it('an import compacts away an oversized old value, but fails on an oversized current value', async () => {
  const large = put(3, LARGE_REQUEST_BYTES + 1)
  expect(await imported([put(2), large, put(4), put(5)])).toEqual([5, 4, 1])
  await expect(imported([put(2), large])).rejects.toThrow('cannot import the key "k"')
})
