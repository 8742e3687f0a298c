/**
 * Loads the modules behind some functions of `balsa` at the first call, so that a program that only opens a store does not parse them.
 * The load is synchronous: `replicate(options)` still reads its options before it returns, as it does in the source.
 */
import { join } from 'node:path'
import type { Plugin } from 'rolldown'
import { root } from '../processes.mjs'

/** For each file under packages/, the functions that other files import from it. */
const LATE = {
  'replicate/dist/replicate.js': ['replicate'],
  'replicate/dist/test-cluster.js': ['testCluster'],
  'replicate/dist/disk-testing/conformance.js': ['diskMachineConformance'],
  'sim/dist/test-cluster/test-world.js': ['createTestWorld'],
}
const FUNCTIONS = new Map(Object.entries(LATE).map(([file, names]) => [join(root, 'packages', file), names]))
const SUFFIX = '.late.js'

/** commonjs.ts turns `REQUIRE_NOW(import(name))` into `require(name)`, for which an ES module has no syntax. */
export const REQUIRE_NOW = '__requireNow'

/**
 * Each call asks `require` again. After `jest.resetModules()`, a module that was kept would meet new copies of those that it loads later.
 */
const forwarders = (file: string, names: readonly string[]) =>
  names.map((name) => `export function ${name}(...args) { return ${REQUIRE_NOW}(import(${JSON.stringify(file)})).${name}(...args) }`)

export const LATE_CALLS: Plugin = {
  name: 'late-calls',
  resolveId(name, importer) {
    if (importer === undefined || !name.startsWith('.')) return null
    const file = join(importer, '..', name)
    return FUNCTIONS.has(file) ? file + SUFFIX : null
  },
  load(id) {
    const file = id.slice(0, -SUFFIX.length)
    const names = id.endsWith(SUFFIX) ? FUNCTIONS.get(file) : undefined
    return names === undefined ? null : forwarders(file, names).join('\n')
  },
}
