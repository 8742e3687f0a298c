import { BalsaError } from '@balsa/raft'
import { afterEach, expect, it, vi } from 'vitest'
import { damage, newDirectory, open } from './disk-backend.test-support.js'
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

/** Corrupts an open store that no client reads, and returns the message with which the scrub fails it. */
async function scrubbed(directory: string, text: string): Promise<string> {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const backend = await open(directory)
  await damage(directory, text)
  vi.advanceTimersByTime(1000)
  const { message } = await backend.failed
  expect(() => backend.get('leases', 'any')).toThrow(message)
  return message
}

it('verifies healthy files without an error, and stops when the backend closes', async () => {
  const directory = await written()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const occasions: string[] = []
  const backend = await open(directory, { onVerified: ({ occasion }) => occasions.push(occasion) })
  vi.advanceTimersByTime(1000)
  await vi.waitFor(() => expect(occasions).toEqual(['scrub']), 30_000)
  await backend.close()
  vi.advanceTimersByTime(1000)
  expect(vi.getTimerCount()).toBe(0)
})

it.each(['value 0;', 'value 999;', 'key00000', 'of all tables'])('finds a flipped bit in "%s"', async (text) => {
  expect(await scrubbed(await written(), text)).toContain('is damaged')
})

it.each([
  [1, 60_000],
  [1000, 500_000],
  [HOUR_MS, 24 * HOUR_MS],
])('a scrub that fails to finish after %d ms is retried %d ms later', async (passMs, pauseMs) => {
  vi.useFakeTimers()
  const verify = vi.fn(() => new Promise((_, reject) => setTimeout(reject, passMs, new BalsaError('IO_ERROR', 'EMFILE'))))
  const scrub = new Scrub(verify)
  await vi.advanceTimersByTimeAsync(1000 + passMs + pauseMs - 1)
  expect(verify).toHaveBeenCalledTimes(1)
  await vi.advanceTimersByTimeAsync(1)
  expect(verify).toHaveBeenCalledTimes(2)
  scrub.stop()
})
