import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { decodeText, readLines, readText, readTextFile, readTextFileSync } from './text-input.js'

const TEXT = 'café 🌳\n\n\u0a0a last'
const WINDOWS = `\ufeff${TEXT.replaceAll('\n', '\r\n')}`
const byteByByte = (bytes: Uint8Array): Uint8Array[] => [...bytes].map((byte) => Uint8Array.of(byte))

test.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with CR', Buffer.from(TEXT.replaceAll('\n', '\r'))],
  ['UTF-8 with BOM and CRLF', Buffer.from(WINDOWS)],
  ['UTF-16LE', Buffer.from(WINDOWS, 'utf16le')],
  ['UTF-16BE', Buffer.from(WINDOWS, 'utf16le').swap16()],
])('decodes %s to the same text, however it is split into chunks', async (_name, bytes) => {
  expect(decodeText(bytes, 'f')).toBe(TEXT)
  expect(await readText(byteByByte(bytes), 'f')).toBe(TEXT)
  const lines = []
  for await (const line of readLines(byteByByte(bytes), 'f')) lines.push(line)
  expect(lines).toEqual(TEXT.split('\n'))
})

test.each(['', 'a'])('input shorter than a BOM is kept: %j', async (text) => {
  expect(await readText([Buffer.from(text)], 'f')).toBe(text)
})

test.each([
  ['Latin-1', Buffer.from('a\r\ncafé\r\n', 'latin1'), 'line 2 is not UTF-8'],
  ['a truncated character', Buffer.from('café').subarray(0, 4), 'line 1 is not UTF-8'],
  ['UTF-16 without a BOM', Buffer.from('abc', 'utf16le'), 'line 1 is not UTF-8 text: it contains a NUL'],
  ['truncated UTF-16', Buffer.from('\ufeffab', 'utf16le').subarray(0, 5), 'line 1 is not UTF-16LE'],
])('%s is rejected with source, line and cause', (_name, bytes, message) => {
  expect(() => decodeText(bytes, 'f')).toThrow(`cannot read f: ${message}`)
})

test('endless input fails with TOO_LARGE at the length limit', async () => {
  function* endless(): Generator<Uint8Array> {
    for (;;) yield Buffer.from('abc')
  }
  await expect(readText(endless(), 'f', 10)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  await expect(readLines(endless(), 'f', 10).next()).rejects.toMatchObject({ code: 'TOO_LARGE' })
})

test('files are read, and file system errors pass through', async () => {
  const path = fileURLToPath(import.meta.url)
  expect(await readTextFile(path)).toContain('café 🌳')
  expect(readTextFileSync(path)).toContain('café 🌳')
  await expect(readTextFile(`${path}.missing`)).rejects.toMatchObject({ code: 'ENOENT' })
})
