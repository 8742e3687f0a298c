// @ts-check
/**
 * Loads the search together with the built core. The core's logic is unchanged: `#name` only becomes `$name`, so that the search can read
 * private fields. A mutant's patches are applied first.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'rolldown'

const SOURCES = fileURLToPath(new URL('../../packages/raft/src/', import.meta.url))
const BUILT = fileURLToPath(new URL('../../packages/raft/dist/', import.meta.url))

/**
 * @param {ReadonlyMap<string, string>} patched the text of patched files, by URL
 * @returns {import('rolldown').Plugin}
 */
function builtCore(patched) {
  return {
    name: 'built-core',
    resolveId(source, importer) {
      if (importer === undefined || !source.startsWith('.')) return null
      const path = join(importer, '..', source)
      // Test support is not built, and is compiled here.
      if (!path.startsWith(SOURCES) || path.endsWith('.test-support.js')) return null
      const built = join(BUILT, path.slice(SOURCES.length))
      if (!existsSync(built)) throw new Error(`${built} does not exist: run \`npm run build\``)
      return built
    },
    load(path) {
      if (!path.startsWith(BUILT)) return null
      const text = patched.get(pathToFileURL(path).href) ?? readFileSync(path, 'utf8')
      return text.replaceAll(/#(?=[a-zA-Z])/g, '$$')
    },
  }
}

/**
 * @param {ReadonlyMap<string, string>} patched as `patchedFiles` in tests/mutants/catalogue.mjs returns it
 * @returns {Promise<typeof import('./index.js')>}
 */
export async function loadSearch(patched = new Map()) {
  const folder = mkdtempSync(join(tmpdir(), 'balsa-explore-'))
  try {
    const file = join(folder, 'search.mjs')
    const input = fileURLToPath(new URL('index.ts', import.meta.url))
    await build({ input, platform: 'node', tsconfig: false, plugins: [builtCore(patched)], output: { file, format: 'esm' } })
    return await import(pathToFileURL(file).href)
  } finally {
    rmSync(folder, { recursive: true })
  }
}
