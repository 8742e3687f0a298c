import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openLogTargets } from './log-output.js'

it('rotates by size, and compresses and removes only its own backups', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-log-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'a-b-2020-01-01T00-00-00.000.log'), 'foreign')
  const rotation = { maxBytes: 4, maxAgeMs: Infinity, maxBackups: 2, localTime: false, compress: true }
  const log = openLogTargets([join(directory, 'a.log')], () => undefined, rotation)
  for (const digit of '1234567') log.write(`${digit} `)
  log.reopen()
  const read = (name: string) => {
    const bytes = readFileSync(join(directory, name))
    return name.endsWith('.gz') ? `gzip ${gunzipSync(bytes).toString()}` : bytes.toString()
  }
  await vi.waitFor(() => expect(readdirSync(directory).sort().map(read)).toEqual(['gzip 3 4 ', 'gzip 5 6 ', 'foreign', '7 ']), 20_000)
})
