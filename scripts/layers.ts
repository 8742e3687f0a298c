/**
 * The layers of the code. A package may import only from packages of a lower layer, which tests/tidy checks. Within a package that lists
 * its folders, a folder may import only from those before it, which the linter checks. `npm run fix` runs this script, which writes the
 * linter's rules to .oxlintrc.layers.json.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './processes.mjs'

export interface Package {
  /** Its folder in packages/. */
  name: string
  layer: number
  /** It reaches time, randomness and I/O only through ports. */
  isDeterministic?: boolean
  /** The folders of its src/, lowest first. */
  folders?: readonly string[]
  /** For a folder, a later one whose types it may import. */
  importsTypes?: Readonly<Record<string, string>>
}

export const PACKAGES: readonly Package[] = [
  { name: 'util', layer: 0, isDeterministic: true },
  {
    name: 'raft',
    layer: 1,
    isDeterministic: true,
    folders: ['base', 'ports', 'space', 'core', 'wire', 'log', 'replica', 'repair', 'member', 'testing', 'internal'],
  },
  {
    name: 'machine',
    layer: 2,
    isDeterministic: true,
    folders: [
      'backend',
      'scheduling',
      'model',
      'mvcc',
      'auth',
      'watch',
      'machine',
      'protocol',
      'serving',
      'salvage',
      'conformance',
      'internal',
    ],
  },
  { name: 'proto', layer: 2, isDeterministic: true },
  { name: 'engine', layer: 3, isDeterministic: true },
  {
    name: 'kv',
    layer: 3,
    isDeterministic: true,
    folders: ['api', 'libraries', 'store', 'conformance', 'internal'],
    // The store's interface names the types of locks, queues and mirrors.
    importsTypes: { api: 'libraries' },
  },
  { name: 'host', layer: 4 },
  { name: 'client', layer: 5, isDeterministic: true },
  { name: 'service', layer: 6, isDeterministic: true },
  { name: 'server', layer: 7, folders: ['base', 'auth', 'transport', 'api', 'listener', 'config', 'member', 'internal'] },
  { name: 'sim', layer: 7, isDeterministic: true },
  { name: 'console', layer: 8 },
  { name: 'playground', layer: 8 },
  { name: 'node', layer: 9 },
  { name: 'replicate', layer: 10 },
  { name: 'adapters', layer: 10 },
  { name: 'cli', layer: 10 },
  { name: 'balsa', layer: 11 },
]

export const LINT_FILE = '.oxlintrc.layers.json'
const TESTS = ['**/*.test.{ts,mjs}', '**/*.test-support.{ts,mjs}']

const importsOf = (folders: readonly string[]) => `^(\\.\\./)+(${folders.join('|')})/`

function folderRules({ name, folders = [], importsTypes = {} }: Package) {
  return folders.slice(0, -1).map((folder, at) => {
    const typesOnly = importsTypes[folder]
    const later = folders.slice(at + 1).filter((each) => each !== typesOnly)
    const patterns = [
      { regex: importsOf(later) },
      ...(typesOnly === undefined ? [] : [{ regex: importsOf([typesOnly]), allowTypeImports: true }]),
    ]
    return {
      files: [`packages/${name}/src/${folder}/**`],
      excludeFiles: TESTS,
      rules: { 'eslint/no-restricted-imports': ['error', { patterns }] },
    }
  })
}

/** The contents of LINT_FILE, with one rule on each line. */
export function lintRules() {
  const rules = PACKAGES.flatMap(folderRules).map((rule) => `    ${JSON.stringify(rule)}`)
  return `// Written by \`npm run fix\` from scripts/layers.ts.\n{\n  "overrides": [\n${rules.join(',\n')}\n  ]\n}\n`
}

if (import.meta.main) writeFileSync(join(root, LINT_FILE), lintRules())
