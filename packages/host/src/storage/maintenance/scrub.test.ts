import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it, vi } from 'vitest'
import type { LmdbBackend } from '../lmdb-backend.js'
import { damage, newDirectory, open } from '../lmdb-backend.test-support.js'
import { Scrub } from './scrub.js'

const HOUR_MS = 3_600_000
const KEYS = Array.from({ length: 1000 }, (_, at) => `key${String(2 * at).padStart(5, '0')}`)

afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

async function written(): Promise<string> {
  const directory = await newDirectory()
  const backend = await open(directory)
  backend.write(1, (batch) => {
    for (const [at, key] of KEYS.entries()) batch.put('current', key, Buffer.from(`value ${at};`.padEnd(100)))
    for (const length of [1976, 1977, 1978, 5000]) batch.put('past', 'k'.repeat(length), new Uint8Array(0))
    batch.put('meta', 'last', Buffer.from('of all tables'))
  })
  await backend.close()
  return directory
}

/** Nobody reads anything. The time of a step is over after every entry. */
async function afterAnHour(directory: string): Promise<LmdbBackend> {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const backend = await open(directory)
  let nowMs = 0
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs++)
  vi.advanceTimersByTime(HOUR_MS)
  return backend
}

it('finds nothing in a good file, and ends with it', async () => {
  const backend = await afterAnHour(await written())
  expect(backend.get('meta', 'last')).toBeDefined()
  await backend.close()
  vi.advanceTimersByTime(HOUR_MS)
  expect(vi.getTimerCount()).toBe(0)
})

it.each(['value 0;', 'value 999;', 'key01500', 'of all tables'])('finds a flipped bit in "%s"', async (text) => {
  const directory = await written()
  await damage(directory, text)
  const backend = await afterAnHour(directory)
  expect(() => backend.get('leases', 'any')).toThrow('does not match its checksum')
})

it('finds a flipped bit in a page that leads to entries, which makes a key seem absent', async () => {
  const directory = await written()
  const content = await readFile(join(directory, 'state-00000001.mdb'), 'latin1')
  // There a key has no value behind it, and the number of a page before it.
  const [withPage = ''] = /[^]{8}key01\d{3}(?!value)/.exec(content) ?? []
  await damage(directory, withPage)
  const backend = await afterAnHour(directory)
  expect(() => backend.get('leases', 'any')).toThrow('is out of its place')
})

it('begins again after a day', () => {
  vi.useFakeTimers()
  const check = vi.fn(() => null)
  const scrub = new Scrub({ check }, () => undefined)
  vi.advanceTimersByTime(23 * HOUR_MS)
  const once = check.mock.calls.length
  vi.advanceTimersByTime(2 * HOUR_MS)
  expect([once, check.mock.calls.length]).toEqual([10, 20])
  scrub.stop()
})
