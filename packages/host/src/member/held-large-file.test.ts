import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { holdLargeFile } from './held-file.js'

function hold(name: string) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-held-'))
  const path = `${directory}/${name}`
  writeFileSync(path, Uint8Array.of(1, 2, 3))
  const held = holdLargeFile(path)
  onTestFinished(() => {
    held?.release()
    rmSync(directory, { recursive: true })
  })
  return { path, held }
}

it('follows a small file through its own rename, and never reads another file that has taken its path', () => {
  const { path, held } = hold('identity.tmp')
  const renamed = path.replace(/\.tmp$/, '')
  renameSync(path, renamed)
  expect([held?.status(renamed), held?.read(1, 5)]).toEqual([{ isAtPath: true, size: 3 }, Uint8Array.of(2, 3)])
  writeFileSync(path, 'other')
  renameSync(path, renamed)
  expect([held?.status(renamed), held?.read(0, 3)]).toEqual([{ isAtPath: false, size: 3 }, null])
})

it('keeps the bytes of a log segment that another program has removed', () => {
  const { path, held } = hold('wal-0000000000000001.wal')
  rmSync(path)
  expect([held?.status(path)?.isAtPath, held?.read(0, 3)]).toEqual([false, Uint8Array.of(1, 2, 3)])
})
