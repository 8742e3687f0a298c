/** The project's own rules in .oxlintrc.json fire on bad samples, and only where they apply. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LINT_FILE, lintRules, PACKAGES } from '../../scripts/layers.ts'
import { repositoryRoot } from './source.js'

const calls = (count: number): string => 'void 0\n'.repeat(count)

/** A file below packages/, its text, and the rule that it breaks. */
const SAMPLES: readonly (readonly [string, string, string | null])[] = [
  ['cli/src/*.ts', "import type { B } from './sample1.js'\nexport type A = B[]", 'no-cycle'],
  ['cli/src/*.ts', "import type { A } from './sample0.js'\nexport type B = A[]", 'no-cycle'],
  ...PACKAGES.map(
    ({ name, isDeterministic }) => [`${name}/src/*.ts`, 'Date.now()', isDeterministic ? 'no-restricted-globals' : null] as const,
  ),
  ['kv/src/*.ts', 'globalThis.setTimeout(String, 1)', 'no-restricted-globals'],
  ['sim/src/*.ts', 'Math.random()', 'no-restricted-properties'],
  ['client/src/*.ts', "'a'.localeCompare('b')", 'no-restricted-properties'],
  ['engine/src/*.ts', "export * from 'node:fs'", 'no-nodejs-modules'],
  ['raft/src/*.test.ts', "import 'node:fs'\nDate.now()", null],
  ['host/src/*.ts', "import 'node:fs'\nDate.now()", null],
  ['host/src/*.ts', "import 'fs'", 'prefer-node-protocol'],
  ['host/src/*.ts', calls(600), null],
  ['host/src/*.ts', calls(601), 'max-lines'],
  ['host/src/*.ts', `export function f() {\n${calls(69)}}`, 'max-lines-per-function'],
  ['server/src/base/*.ts', "export type { A } from '../member/a.js'", 'no-restricted-imports'],
  ['server/src/member/*.ts', "export type { A } from '../base/a.js'", null],
  ['raft/src/core/*.ts', "export type { A } from '../log/a.js'", 'no-restricted-imports'],
  ['raft/src/replica/forwarding/*.ts', "export type { A } from '../../repair/a.js'", 'no-restricted-imports'],
  ['raft/src/repair/*.ts', "export type { A } from '../replica/a.js'", null],
  ['machine/src/model/*.ts', "import type { A } from '../mvcc/a.js'\nexport type B = A[]", 'no-restricted-imports'],
  ['kv/src/api/calls/*.ts', "export type { A } from '../../conformance/a.js'", 'no-restricted-imports'],
  ['kv/src/api/*.ts', "import type { A } from '../libraries/a.js'\nexport type B = A[]", null],
  ['kv/src/api/*.ts', "export { a } from '../libraries/a.js'", 'no-restricted-imports'],
  ['machine/src/mvcc/*.ts', "export type { A } from '../model/a.js'", null],
]

it(`${LINT_FILE} matches the table of layers, as \`npm run fix\` writes it`, () => {
  expect(readFileSync(join(repositoryRoot, LINT_FILE), 'utf8')).toBe(lintRules())
})

it('each lint rule reports its sample', () => {
  const root = mkdtempSync(join(tmpdir(), 'balsa-lint-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  for (const name of ['.oxlintrc.json', LINT_FILE]) cpSync(join(repositoryRoot, name), join(root, name))
  const expected = SAMPLES.flatMap(([pattern, text, rule], at) => {
    const path = `packages/${pattern.replace('*', `sample${at}`)}`
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
    return rule === null ? [] : [`${path} ${rule}`]
  })
  const linter = join(repositoryRoot, 'node_modules/oxlint/bin/oxlint')
  const { stdout } = spawnSync(process.execPath, [linter, '--format=json', 'packages'], { cwd: root, encoding: 'utf8' })
  const { diagnostics } = JSON.parse(stdout) as { diagnostics: { filename: string; code: string }[] }
  const found = diagnostics.map(({ filename, code }) => `${filename.replaceAll('\\', '/')} ${/\((.*)\)/.exec(code)?.[1]}`)
  expect(found.sort()).toEqual(expected.sort())
})
