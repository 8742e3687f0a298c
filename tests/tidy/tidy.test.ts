/** Applies the tidy rules to the whole repository. rules.test.ts shows that each rule can fail. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { LAYERS, type Manifest, manifestFaults } from './manifests.js'
import { commentWidth, leftOutTests } from './shape.js'
import type { Finding, Source } from './source.js'
import { isCode, packageOf, readRepository, report, repositoryRoot } from './source.js'
import { brokenLinks, machinePaths, mockedModules, sharedHooks, unfinishedMarks } from './texts.js'

const repository = readRepository()
const code = repository.filter((source) => isCode(source.path))
const json = (path: string): unknown => JSON.parse(readFileSync(join(repositoryRoot, path), 'utf8'))

const folders = [...new Set(repository.flatMap((source) => packageOf(source.path) ?? []))].filter((folder) =>
  existsSync(join(repositoryRoot, `packages/${folder}/package.json`)),
)
const manifests = new Map(folders.map((folder) => [folder, json(`packages/${folder}/package.json`) as Manifest]))

/** Expects no findings. It compares them as text, so that a failure lists each location. */
const expectNone = (findings: readonly Finding[]): void => expect(report(findings)).toBe('')
const expectTidy = (sources: readonly Source[], rule: (source: Source) => Finding[]): void => expectNone(sources.flatMap(rule))

describe('tidy', () => {
  it('finds the packages', () => {
    expect(folders).toContain('raft')
    expect(code.length).toBeGreaterThan(20)
  })

  it.each(folders)('packages/%s/package.json agrees with the layers and with tsconfig.json', (folder) => {
    expect(LAYERS.has(folder)).toBe(true)
    const manifest = manifests.get(folder)
    const { references } = json(`packages/${folder}/tsconfig.json`) as { references?: readonly { path: string }[] }
    expectNone(
      manifest === undefined
        ? []
        : manifestFaults(
            folder,
            manifest,
            (references ?? []).map(({ path }) => path),
          ),
    )
  })

  it('ARCHITECTURE.md lists each package in its layer', () => {
    const rows = [...readFileSync(join(repositoryRoot, 'ARCHITECTURE.md'), 'utf8').matchAll(/^\| (\d+) \| `(\w+)` \|/gm)]
    expect(new Map(rows.map(([, layer, name]) => [name, Number(layer)]))).toEqual(LAYERS)
  })

  it('comments are no wider than code', () => expectTidy(code, commentWidth))
  it('no test is skipped unconditionally', () => expectTidy(code, leftOutTests))
  it('no module is mocked', () => expectTidy(code, mockedModules))
  it('no shared module registers test hooks', () => expectTidy(code, sharedHooks))
  it('no file has a marker of unfinished work', () => expectTidy(repository, unfinishedMarks))
  it('no file has a machine-specific path', () => expectTidy(repository, machinePaths))

  it('relative links in the documents resolve', () => {
    const exists = (path: string): boolean => existsSync(join(repositoryRoot, path))
    const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')
    expectTidy(repository, (source) => brokenLinks(source, exists, read))
  })
})
