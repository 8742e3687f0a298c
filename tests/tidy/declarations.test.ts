import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { expect, it } from 'vitest'
import { publicDeclarations } from '../../scripts/bundle/declarations.ts'

/** Returns the files that would be shipped for an entry point with these declarations, beside `other.d.ts` and `raft.d.ts`. */
function shippedFor(entry: string) {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'balsa-declarations-'))
  const files = { 'index.d.ts': entry, 'other.d.ts': "export * from '@balsa/raft'", 'raft.d.ts': 'export type A = 1' }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder.path, name), text)
  const packages = new Map([['@balsa/raft', join(folder.path, 'raft.js')]])
  return publicDeclarations([join(folder.path, 'index.js')], packages).map((file) => basename(file))
}

const IMPORTS = ["import type { A } from 'NAME'", "export { A } from 'NAME'", "export * from 'NAME'", "export type B = import('NAME').A"]

it.each(IMPORTS)('ships the declarations that are reached through %s', (line) => {
  expect(shippedFor(line.replace('NAME', './other.js'))).toEqual(['index.d.ts', 'other.d.ts', 'raft.d.ts'])
})

it.each(IMPORTS)('fails the build if the declarations of %s are missing', (line) => {
  for (const name of ['./missing.js', './other.ts', '@balsa/missing'])
    expect(() => shippedFor(line.replace('NAME', name))).toThrow(`index.d.ts imports ${name}, which has no declaration file`)
})

it("ignores a comment's example, and the modules of others", () => {
  expect(shippedFor("/** @example import { a } from './app.js' */\nexport { Server } from 'node:http'")).toEqual(['index.d.ts'])
})
