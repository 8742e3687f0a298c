/** `Replica.open` and `replicate` need nothing of the store's server, so none of the code that they load may import it. */
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'

const NODE = fileURLToPath(new URL('..', import.meta.url))
const REPLICATE = join(NODE, '../../replicate/src')
const IMPORT = /^(?:import|export) (?!type )\{([^}]*)\} from '([^']+)'|\bimport\('([^']+)'\)/gm

const importsOf = (file: string) =>
  [...readFileSync(file, 'utf8').matchAll(IMPORT)].map(([, names = '', early, late]) => ({
    names: names.split(',').map((name) => name.trim()),
    module: early ?? late ?? '',
  }))
const beside = (file: string, module: string): string => join(dirname(file), module.replace(/\.js$/, '.ts'))

/** Follows static and dynamic imports within this package. */
function filesLoadedBy(entries: readonly string[]): string[] {
  const files = new Set(entries)
  for (const file of files) for (const { module } of importsOf(file)) if (module.startsWith('.')) files.add(beside(file, module))
  return [...files]
}

const importingServer = (files: readonly string[]): string[] =>
  files.filter((file) => importsOf(file).some(({ module }) => module.startsWith('@balsa/server')))

it('Replica.open loads nothing of the server', () => {
  const files = filesLoadedBy([join(NODE, 'node-replica.ts')])
  expect(files).toContain(join(NODE, 'replica/node-member.ts'))
  expect(importingServer(files)).toEqual([])
})

it('replicate loads nothing of the server', () => {
  const own = readdirSync(REPLICATE, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.includes('.test'))
    .map((name) => join(REPLICATE, name))
  const taken = new Set(own.flatMap(importsOf).flatMap(({ names, module }) => (module === '@balsa/node/internal' ? names : [])))
  const index = join(NODE, 'internal/index.ts')
  const early = importsOf(index).filter(({ names }) => names.some((name) => name !== '' && !name.startsWith('type ') && taken.has(name)))
  const late = ['replica/node-member.ts', 'embedded/opening.ts', 'embedded/save-backup.ts'].map((name) => join(NODE, name))
  const files = filesLoadedBy([...early.map(({ module }) => beside(index, module)), ...late])
  expect(files).toContain(join(NODE, 'replica/values.ts'))
  expect(importingServer([...own, ...files])).toEqual([])
})
