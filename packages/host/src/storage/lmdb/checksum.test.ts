import { describe, expect, it } from 'vitest'
import { checkedValue, withChecksum } from './checksum.js'
import type { LmdbBackend } from '../lmdb-backend.js'
import { damage, newDirectory, open } from '../lmdb-backend.test-support.js'

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'latin1'))
const CORRUPT = expect.objectContaining({ code: 'CORRUPT', message: expect.stringMatching(/state-\d+\.mdb is damaged/) })

it.each([
  ['test', 0xba6b_d213],
  ['Hello, world!', 0xc036_3e43],
  ['The quick brown fox jumps over the lazy dog', 0x2e4f_f723],
])('is made of the published check values of MurmurHash3 and FNV-1a: %s', (text, murmur) => {
  expect(Buffer.from(withChecksum('foobar', bytes(text))).readInt32LE(text.length)).toBe(murmur ^ 0xbf9c_f968)
})

it.each(['', 'some value'])('notices every flipped bit of key, value and checksum, and every cut: "%s"', (text) => {
  const stored = withChecksum('key', bytes(text))
  expect(checkedValue('key', stored)).toEqual(bytes(text))
  for (let bit = 0; bit < 8 * (3 + stored.length); bit++) {
    const both = Buffer.concat([bytes('key'), stored])
    both[bit >> 3] = both.readUInt8(bit >> 3) ^ (1 << (bit & 7))
    expect(checkedValue(both.toString('latin1', 0, 3), both.subarray(3))).toBe(null)
  }
  for (let length = 0; length < stored.length; length++) expect(checkedValue('key', stored.subarray(0, length))).toBe(null)
})

describe.each([
  { what: 'small value', key: 'k', value: 'balance: 100' },
  { what: 'value with pages of its own', key: 'k', value: `${'x'.repeat(100_000)}balance: 100` },
  { what: 'value of a long key', key: 'k'.repeat(5000), value: 'balance: 100' },
])('a damaged $what', ({ key, value }) => {
  const reads: Record<string, (backend: LmdbBackend) => unknown> = {
    get: (backend) => backend.get('current', key),
    page: (backend) => backend.page('current', { from: '', to: null }, 10),
    snapshot: (backend) => backend.snapshot().get('current', key),
    batch: (backend) => backend.write(2, (batch) => batch.get('current', key)),
  }

  it.each(Object.entries(reads))('is not given to a %s, and ends the backend', async (_, read) => {
    const directory = await newDirectory()
    const first = await open(directory)
    first.write(1, (batch) => batch.put('current', key, bytes(value)))
    await first.close()
    const backend = await open(directory)
    await damage(directory, 'balance: 100')
    expect(() => read(backend)).toThrow(CORRUPT)
    expect(await backend.failed).toEqual(CORRUPT)
    expect(() => backend.get('current', 'another')).toThrow(CORRUPT)
  })
})

it('a file whose index of the log is damaged is not opened: commands would be left out, or applied twice', async () => {
  const directory = await newDirectory()
  const backend = await open(directory)
  backend.write(Buffer.from('INDEX').readUIntLE(0, 5), () => undefined)
  await backend.close()
  await damage(directory, 'INDEX')
  await expect(open(directory)).rejects.toEqual(CORRUPT)
})
