/** Checks that some test runs every fenced block of the documentation, unless the block is listed in NOT_RUN. */
import { expect, it } from 'vitest'
import { apiExamplesOf, type Block, blocksOf, selectBlocks } from '../docs/blocks.mjs'
import { hasTests, readRepository, type Source } from './source.js'

const SUITE_COMMANDS = 'starts a test suite'

/** The blocks that no test runs. Each entry names the first block of that language at that place, or the block with the given index. */
const NOT_RUN: readonly (readonly [place: string, language: string, reason: string, index?: number])[] = [
  ['ARCHITECTURE.md', 'text', 'a diagram'],
  ['README.md', 'sh', 'needs the tarball; tests/release/install.long.test.mjs takes the same steps', 1],
  ['README.md', 'sh', SUITE_COMMANDS],
  ['CONTRIBUTING.md', 'sh', SUITE_COMMANDS],
  ['docs/simulation.md#deterministic-simulation', 'sh', SUITE_COMMANDS],
  ['docs/simulation.md#mutants', 'sh', SUITE_COMMANDS],
  ['docs/simulation.md#exhaustive-search', 'sh', SUITE_COMMANDS],
  ['docs/simulation.md#course-suites', 'sh', SUITE_COMMANDS],
  ['docs/deployment.md#systemd', 'sh', 'needs systemd'],
]

const sources = readRepository().filter(({ path }) => !path.startsWith('.'))
const pages = sources.filter(({ path }) => path.endsWith('.md'))
const nameOf = ({ page, line }: Block): string => `${page}:${line}`
const listed = NOT_RUN.flatMap(([place, language, , index = 0]) => selectBlocks(place, language, index)).map(nameOf)
const run = sources
  .filter(({ path }) => hasTests(path) || /^tests\/compat\/(?:apps\/|containers|redis\/moving)/.test(path))
  .flatMap(({ text }) => [...text.matchAll(/codeOf\('(.+?)', '(\w+)'(?:, (\d+))?\)/g)])
  .flatMap(([, place = '', language = '', index]) => selectBlocks(place, language, index === undefined ? undefined : Number(index)))
  .map(nameOf)
const untested = ({ path, text }: Source): string[] =>
  blocksOf(path, text)
    .map(nameOf)
    .filter((name) => !run.includes(name) && !listed.includes(name))

it('every fenced block in the docs is either run by a test or listed in NOT_RUN', () => {
  expect(pages.flatMap(untested), 'run these in tests/docs, or list them in NOT_RUN').toEqual([])
  expect(listed.filter((name) => run.includes(name))).toEqual([])
})

it('finds new blocks, also indented ones and those without a language', () => {
  expect(untested({ path: 'new.md', text: '# A\n  ```sh\n  ls\n  ```\n~~~\n# comment\n~~~\n' })).toEqual(['new.md:2', 'new.md:5'])
})

it('extracts each example of an API comment', () => {
  expect(apiExamplesOf('/**\n * @example\n * a()\n * b()\n * @throws X\n * @example c() */')).toEqual(['a()\nb()', 'c()'])
})

it('every npm script that a page names exists', () => {
  const { scripts } = JSON.parse(sources.find(({ path }) => path === 'package.json')?.text ?? '') as { scripts: object }
  const named = pages.flatMap(({ text }) => text.match(/(?<=npm run )[a-z][\w:]*/g) ?? [])
  expect(named.filter((name) => !(name in scripts))).toEqual([])
})
