/**
 * Bundles all entry points together, so that each class exists once, while each entry point loads only the code that it needs.
 *
 * By default the bundler follows the packages' index files and puts whole packages into the chunks of `balsa`. So a first pass links
 * every module directly to the modules whose names it uses, and a second pass bundles the results.
 */
import { posix } from 'node:path'
import { rolldown, type OutputChunk, type InputOptions, type Plugin } from 'rolldown'
import { NO_MODULE_COMMENTS, OUTPUT } from '../join-modules.ts'
import { root } from '../processes.mjs'

const VIRTUAL = '/balsa/'
const FACADE = '.facade.js'
const TOP_PACKAGES = new Set(['node', 'replicate', 'adapters', 'cli', 'balsa'])
const isNamespace = (name: string) => name.endsWith('_exports')

/** By virtual path. */
type Modules = Map<string, OutputChunk>

async function link(options: InputOptions): Promise<Modules> {
  const build = await rolldown({ ...options, cwd: root, platform: 'node', treeshake: { moduleSideEffects: false } })
  const { output } = await build.generate({ format: 'esm', preserveModules: true, preserveModulesRoot: root, comments: { jsdoc: false } })
  await build.close()
  return new Map(output.flatMap((chunk) => (chunk.type === 'chunk' ? [[VIRTUAL + chunk.fileName, chunk]] : [])))
}

function pathOf(modules: Modules, file: string) {
  const [path] = [...modules].find(([, chunk]) => chunk.facadeModuleId === file) ?? []
  if (path === undefined) throw new Error(`bundle: nothing imports ${file}`)
  return path
}

/**
 * Assigns modules to chunks. A tier is an entry file with its static imports, and gets one chunk per package. Imports lead only to
 * earlier tiers and lower packages, so these chunks have no cycles. The bundler places the modules of TOP_PACKAGES, except
 * those of `connect`, so that the bundle of an application that only connects can omit the server.
 */
function assignChunks(modules: Modules, tiers: Readonly<Record<string, string>>) {
  const chunks = new Map<string, string | null>()
  const visit = (path: string, tier: string) => {
    const module = modules.get(path)
    if (module === undefined || chunks.has(path)) return
    const folder = /packages[\\/](\w+)[\\/]dist/.exec(module.facadeModuleId ?? '')?.[1] ?? 'shared'
    chunks.set(path, TOP_PACKAGES.has(folder) && tier !== 'connect' ? null : `${tier}-${folder}`)
    for (const file of module.imports) visit(VIRTUAL + file, tier)
  }
  for (const [tier, file] of Object.entries(tiers)) visit(pathOf(modules, file), tier)
  return chunks
}

/** Returns the path of a facade that re-exports only an entry point's own names. The bundler may add exports to the module itself. */
const publicPathOf = (modules: Modules, path: string) => (modules.get(path)?.exports.length ? path + FACADE : path)

const facadeOf = (modules: Modules, path: string) =>
  `export { ${modules.get(path)?.exports.filter((name) => !isNamespace(name))} } from '${path}'`

const serving = (modules: Modules): Plugin => ({
  name: 'linked',
  resolveId(name, importer = '') {
    const path = name.startsWith('.') ? posix.join(posix.dirname(importer), name) : name
    return modules.has(path) || path.endsWith(FACADE) ? path : { id: name, external: 'absolute' }
  },
  load: (path) => modules.get(path)?.code ?? facadeOf(modules, path.slice(0, -FACADE.length)),
})

/** @param tiers the entry file of each tier, by name; a later tier may load the earlier ones */
export async function linkEntries(
  options: Omit<InputOptions, 'input'> & { input: Record<string, string> },
  tiers: Readonly<Record<string, string>>,
) {
  const modules = await link(options)
  const chunks = assignChunks(modules, tiers)
  const groups = [{ name: (path: string) => chunks.get(path) ?? null, debugName: 'tiers', includeDependenciesRecursively: false }]
  const build = await rolldown({
    cwd: '/',
    input: Object.fromEntries(Object.entries(options.input).map(([name, file]) => [name, publicPathOf(modules, pathOf(modules, file))])),
    platform: 'node',
    plugins: [serving(modules)],
    preserveEntrySignatures: 'allow-extension',
    treeshake: { moduleSideEffects: false },
    checks: { ineffectiveDynamicImport: false },
    // Turn off chunk optimization, because it would move shared code into an entry point and export it from there.
    experimental: { ...NO_MODULE_COMMENTS, chunkOptimization: false },
  })
  const names = { entryFileNames: '[name].cjs', chunkFileNames: '[name]-[hash].cjs' }
  const { output } = await build.generate({ ...OUTPUT, ...names, codeSplitting: { groups } })
  await build.close()
  return output.filter((file) => file.type === 'chunk')
}
