/** Within @balsa/server a folder imports only the folders listed before it, so there is no cycle among them. */
import { posix } from 'node:path'
import { expect, it } from 'vitest'
import { importsOf } from './imports.js'
import { isCode, isTest, readRepository, type Source } from './source.js'

const ROOT = 'packages/server/src/'
const LAYERS = ['base', 'auth', 'transport', 'api', 'listener', 'config', 'member', 'internal', 'index.ts']

const layerOf = (path: string): number => LAYERS.indexOf(path.slice(ROOT.length).split('/')[0] ?? '')

function upwardImports(source: Source): string[] {
  const own = layerOf(source.path)
  if (own < 0) return [`${source.path} is in no layer`]
  return importsOf(source)
    .filter(({ specifier }) => specifier.startsWith('.'))
    .filter(({ specifier }) => {
      const target = layerOf(posix.join(posix.dirname(source.path), specifier))
      return target < 0 || target > own
    })
    .map(({ specifier }) => `${source.path} imports ${specifier}`)
}

it("the server's folders form layers", () => {
  const sources = readRepository().filter(({ path }) => path.startsWith(ROOT) && isCode(path) && !isTest(path))
  expect(sources.length).toBeGreaterThan(20)
  expect(sources.flatMap(upwardImports)).toEqual([])
})

it('reports an upward import, even of a type, and an unlisted folder', () => {
  expect(upwardImports({ path: `${ROOT}base/a.ts`, text: "import type { B } from '../member/b.js'" })).toHaveLength(1)
  expect(upwardImports({ path: `${ROOT}other/a.ts`, text: '' })).toHaveLength(1)
})
