/** Embeds the libraries that Balsa needs at run time as modules, because an application's bundler keeps only what is imported. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { rolldown, type OutputOptions, type InputOptions, type Plugin } from 'rolldown'
import { FOREIGN, NO_MODULE_COMMENTS, OUTPUT } from '../join-modules.ts'
import { root } from '../processes.mjs'

const { resolve } = createRequire(import.meta.url)
const INLINED = /^(?:ws|fastest-levenshtein|tinyqueue)$/

/** CommonJS output options. They avoid `import()`, which Jest refuses by default. */
const COMMONJS: OutputOptions = { ...OUTPUT, format: 'cjs', exports: 'named', strict: true, dynamicImportInCjs: false }

export const isExternal = (name: string) => !INLINED.test(name) && FOREIGN.test(name)

async function scriptOf(options: InputOptions) {
  const bundle = await rolldown({ cwd: root, platform: 'node', external: isExternal, experimental: NO_MODULE_COMMENTS, ...options })
  const { output } = await bundle.generate({ ...COMMONJS, codeSplitting: false })
  await bundle.close()
  return output[0].code
}

/** Returns `ws` as an ES module with a substitute for `require`. Without its optional addons, `ws` needs only Node's own modules. */
async function webSocketModule() {
  const folder = dirname(resolve('ws'))
  const define = { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' }
  return `/*! ws\n${readFileSync(join(folder, 'LICENSE'), 'utf8')}*/
    function define(exports, require) {
      ${await scriptOf({ input: join(folder, 'wrapper.mjs'), transform: { define } })}
      return exports
    }
    export const { WebSocketServer } = define({}, process.getBuiltinModule)`
}

/** Returns croner wrapped in a function. V8 compiles it on the first call, so an application without schedules pays nothing. */
const cronerModule = () => `/*! croner\n${readFileSync(join(dirname(resolve('croner')), '../LICENSE'), 'utf8')}*/
    export function loadCroner(module = {}, exports = {}) {
      ${readFileSync(resolve('croner'), 'utf8')}
      return module.exports
    }`

/** Returns a library that is one ES module, with its license. Both paths are relative to the folder of the library's main file. */
function plainModule(name: string, license: string, module: string) {
  const read = (file: string) => readFileSync(join(dirname(resolve(name)), file), 'utf8')
  return `/*! ${name}\n${read(license)}*/\n${read(module)}`
}

const textModule = (name: string, text: string) => `export const ${name} = () => ${JSON.stringify(text)}`

/** @param modules by file name */
const replacing = (modules: ReadonlyMap<string, string>): Plugin => ({
  name: 'inlined',
  resolveId: { filter: { id: INLINED }, handler: (name) => `\0${name}` },
  load: (id) => modules.get(basename(id)) ?? null,
})

export const inlinedLibraries = async () =>
  replacing(
    new Map([
      ['\0ws', await webSocketModule()],
      ['\0fastest-levenshtein', plainModule('fastest-levenshtein', 'LICENSE.md', 'esm/mod.js')],
      ['\0tinyqueue', plainModule('tinyqueue', 'LICENSE', 'index.js')],
      ['cron-library.js', cronerModule()],
      ['bcrypt-source.js', textModule('bcryptSource', readFileSync(resolve('bcryptjs'), 'utf8'))],
    ]),
  )
