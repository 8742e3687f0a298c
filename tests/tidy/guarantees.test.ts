/** The gate runs every test that the manual names for a guarantee, and a schedule runs the long suites. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { longSuites } from '../../scripts/suites.ts'
import { repositoryRoot } from './source.js'

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')
const table = /^## The guarantees$(.*?)^## /ms.exec(read('docs/verification.md'))?.[1] ?? ''
const linked = Array.from(table.matchAll(/\]\(\.\.\/([^)]+)\)/g), ([, path = '']) => path)
/** The files that the suites of `npm test` and `npm run test:full` find. */
const FOUND_BY_SUITES = /^(packages\/\w+\/src\/.*\.test\.ts|tests\/.*\.test\.ts|tests\/(docs|process|release)\/[^/]+\.test\.mjs)$/

it('the gate runs each test in the table of guarantees', () => {
  expect(linked).not.toEqual([])
  expect(linked.filter((path) => !FOUND_BY_SUITES.test(path) || path.includes('.long.test.'))).toEqual([])
  expect(read('.ci/run')).toMatch(/^ *test_step test npm test\b.*^ *test_step test:full npm run test:full\b/ms)
})

it('every listed test exists', () => {
  expect(linked.filter((path) => !existsSync(join(repositoryRoot, path)))).toEqual([])
})

it('the nightly workflow runs each long suite', () => {
  expect(read('.github/workflows/nightly.yml')).toContain(`suite: [${longSuites.map(({ name }) => name).join(', ')}]`)
})
