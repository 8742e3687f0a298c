/**
 * Writes the code of a member's thread. A deploy may delete the package's files under a running member, so the thread gets all its code at
 * its start, as text. It compiles the scripts for etcd's API, the console and WebSockets only when a client port needs them.
 */
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown, type Plugin, type OutputChunk } from 'rolldown'
import { NO_MODULE_COMMENTS, OUTPUT, staticImports } from '../join-modules.ts'
import { root } from '../processes.mjs'
import { asAscii, requireNoCycle, toCommonJs } from './commonjs.ts'
import { isExternal } from './inlined.ts'
import { LATE_BUILTINS } from './late-builtins.ts'
import { plainFields } from './plain-fields.ts'

const COMPILED_LATE = ['./client-endpoint.js', './probe-port.js', './etcd-snapshot.js']
/** Stands between the literals of two scripts. It cannot occur within one, where each backtick follows a backslash. */
const SEPARATOR = '`,\n`'

/** Makes the bundle use the files that `writeWorker` writes. */
export const sharedWorker = (files: Awaited<ReturnType<typeof writeWorker>>): Plugin => ({
  name: 'shared-worker',
  resolveId: { filter: { id: /\/worker-source\.js$/ }, handler: () => ({ id: `./${files.source}`, external: 'absolute' }) },
  load: { filter: { id: /worker-files\.js$/ }, handler: () => `export const WORKER_FILES = ${JSON.stringify(files)}` },
})

/**
 * The code of the worker's entry file. It is CommonJS, because Node.js reads an ES module through the thread pool, which the application
 * may have filled. It extracts the scripts from their string literals, which is much faster than letting V8 parse those.
 * Node's compile cache, if the user has turned it on, covers only code that is compiled as a module.
 * @param source the name of the file with the scripts
 */
const entryCode = (source: string) => `const { readFileSync } = require('node:fs')
const { join } = require('node:path')
const { compileFunction } = require('node:vm')

const filename = join(__dirname, '${source}')
const text = readFileSync(filename, 'latin1')
const literals = text.slice(text.indexOf('\`') + 1, text.indexOf('\`]\\nexports.workerSource')).split(${JSON.stringify(SEPARATOR)})
const scriptAt = (index) => literals[index].replace(/\\\\(.)/g, '$1')
if (require('node:module').getCompileCacheDir?.() && module._compile) module._compile(scriptAt(0), filename)
else compileFunction(scriptAt(0), ['exports', 'require', '__filename'], { filename })(exports, require, filename)
exports.start(scriptAt)
`

/**
 * Returns the first script, which exports `start`. That runs the main chunk, and compiles each other chunk when the code requires it.
 * The parentheses around the functions make V8 compile them at once, instead of parsing them twice.
 * @param names of all chunks
 * @param lineOffsets of all scripts in the file
 */
const firstScript = (main: string, names: readonly string[], lineOffsets: readonly number[]) => `exports.start = (function (scriptAt) {
const names = ${JSON.stringify(names)}, lineOffsets = ${JSON.stringify(lineOffsets)}, loaded = [{}];
const load = (name) => {
	const index = names.indexOf(name);
	if (index < 0) return require(name);
	if (loaded[index] === undefined) {
		const options = { filename: __filename, lineOffset: lineOffsets[index] }, exports = {};
		require("node:vm").compileFunction(scriptAt(index), ["exports", "require", "__filename"], options)(exports, load, __filename);
		loaded[index] = exports;
	}
	return loaded[index];
};
(function (exports, require) {${main}
})(loaded[0], load);
})`

/** @param chunks the main chunk first */
function scriptsOf(chunks: readonly OutputChunk[]) {
  requireNoCycle(chunks)
  const names = chunks.map(({ fileName }) => `./${fileName}`)
  const [main = '', ...others] = chunks.map((chunk) => toCommonJs(chunk, (name) => `require("${name}")`))
  const lineOffsets = [0]
  for (const script of [firstScript(main, names, []), ...others]) lineOffsets.push((lineOffsets.at(-1) ?? 0) + script.split('\n').length)
  return [firstScript(main, names, lineOffsets), ...others]
}

/** @param entry the compiled entry point of a member's thread */
export async function writeWorker(entry: string, libraries: Plugin, folder: string) {
  const bundle = await rolldown({
    cwd: root,
    input: entry,
    platform: 'node',
    external: isExternal,
    plugins: [libraries, staticImports(COMPILED_LATE), LATE_BUILTINS, plainFields()],
    preserveEntrySignatures: false,
    experimental: NO_MODULE_COMMENTS,
  })
  // Keep all code of the start in one chunk. The bundler would give a chunk of its own to what the later scripts also use.
  const { output } = await bundle.generate({ ...OUTPUT, codeSplitting: { groups: [{ name: 'main', tags: ['$initial'] }] } })
  await bundle.close()
  const scripts = scriptsOf(output.filter((file) => file.type === 'chunk'))
  // Use template literals, which keep the line breaks, so that stack traces point into this file.
  const literals = scripts.map((script) => asAscii(script).replace(/[\\`]|\$(?=\{)/g, '\\$&'))
  const asOneScript = 'scripts[0] + ";\\nexports.start((index) => " + JSON.stringify(scripts.slice(1)) + "[index - 1])"'
  const code = `const scripts = [\`${literals.join(SEPARATOR)}\`]\nexports.workerSource = () => ${asOneScript}\n`
  const source = writeHashed(folder, 'worker-source', code)
  return { source, entry: writeHashed(folder, 'worker-entry', entryCode(source)) }
}

/** Returns the file's name, which no release gives to other code. */
function writeHashed(folder: string, stem: string, code: string) {
  const name = `${stem}-${createHash('sha256').update(code).digest('hex').slice(0, 8)}.cjs`
  writeFileSync(join(folder, name), code)
  return name
}
