import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { readLines, readText, readTextFile } from './text-input.js'

const TEXT = 'café 🌳\n\n\u2028 last'
const WINDOWS = `\ufeff${TEXT.replaceAll('\n', '\r\n')}`
const byteByByte = (bytes: Uint8Array): Uint8Array[] => [...bytes].map((byte) => Uint8Array.of(byte))

test.each([
  ['LF', TEXT],
  ['CR', TEXT.replaceAll('\n', '\r')],
  ['a BOM and CRLF', WINDOWS],
])('reads the same text with %s, however it is split into chunks', async (_name, saved) => {
  for (const chunks of [[Buffer.from(saved)], byteByByte(Buffer.from(saved))]) {
    expect(await readText(chunks, 'f')).toBe(TEXT)
    const lines = []
    for await (const line of readLines(chunks, 'f', 100)) lines.push(line)
    expect(lines).toEqual(TEXT.split('\n'))
  }
})

test.each([
  ['Latin-1', Buffer.from('café\r\n', 'latin1')],
  ['a truncated character', Buffer.from('café').subarray(0, 4)],
  ['UTF-16', Buffer.from(WINDOWS, 'utf16le')],
  ['UTF-16 without a BOM', Buffer.from('abc', 'utf16le')],
])('refuses %s, with the source and the cause', async (_name, bytes) => {
  await expect(readText([bytes], 'f')).rejects.toThrow('cannot read f: it is not UTF-8 text')
  await expect(readLines([bytes], 'f', 100).next()).rejects.toThrow('cannot read f: it is not UTF-8 text')
})

test('endless input fails with TOO_LARGE at the length limit', async () => {
  function* endless(): Generator<Uint8Array> {
    for (;;) yield Buffer.from('abc')
  }
  await expect(readText(endless(), 'f', 10)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  await expect(readLines(endless(), 'f', 10).next()).rejects.toMatchObject({ code: 'TOO_LARGE' })
})

test('files are read, and file system errors pass through', () => {
  const path = fileURLToPath(import.meta.url)
  expect(readTextFile(path)).toContain('café 🌳')
  expect(() => readTextFile(`${path}.missing`)).toThrow(expect.objectContaining({ code: 'ENOENT' }))
})
