/**
 * Writes ES chunks as CommonJS, and a thin ES module for each entry point. Every loader can load CommonJS at any time, whereas Node.js
 * cannot `require` an ES module while an `import` of it is pending.
 *
 * The bundler's own CommonJS output calls a getter at every use of another chunk's name. Here each import becomes a constant, which is
 * correct as long as the chunks have no cycle and no export is reassigned.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, posix } from 'node:path'
import type { OutputChunk as Chunk } from 'rolldown'
import { parseAst } from 'rolldown/parseAst'
import { Visitor } from 'rolldown/utils'
import { REQUIRE_NOW } from './late-calls.ts'

/** An application's ES bundle has no `__filename`. Libraries are then resolved from the main program. */
const IMPORT_META = `({ url: process.getBuiltinModule("node:url").pathToFileURL(
	typeof __filename == "string" ? __filename : process.argv[1] ?? process.execPath).href })`

/** A test's fake timers patch these modules. One early copy keeps them from the chunks that load later. */
const TIMERS = ['node:timers', 'node:timers/promises']
const TIMERS_FILE = 'timers.cjs'
const LARGE_CHUNK_LENGTH = 20_000

/** Returns the expression that loads a module. */
function loadInPackage(name: string, importer: string) {
  if (TIMERS.includes(name)) return `require("./${posix.relative(posix.dirname(importer), TIMERS_FILE)}")["${name}"]`
  // An application's ES bundle cannot `require` Node's modules.
  return `${name.startsWith('node:') ? 'process.getBuiltinModule' : 'require'}("${name}")`
}

const nameOf = (node: { name: string } | { value: string }) => ('name' in node ? node.name : node.value)

/** Escapes all other characters, because a single one makes V8 keep the whole source in two bytes per character. */
export const asAscii = (code: string) =>
  code.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)

export function toCommonJs({ code, fileName }: Chunk, load: typeof loadInPackage) {
  const edits: { start: number; end: number; text: string }[] = []
  const replace = ({ start, end }: { start: number; end: number }, text: string) => void edits.push({ start, end, text })
  const refuse = ({ start, end }: { start: number; end: number }) => {
    throw new Error(`bundle: cannot convert ${code.slice(start, end)} in ${fileName}`)
  }
  /** The calls of REQUIRE_NOW, by the position of their `import()`. */
  const synchronous = new Map<number, { start: number; end: number }>()
  new Visitor({
    ImportDeclaration(node) {
      const module = load(node.source.value, fileName)
      const named = node.specifiers.flatMap((each) => ('imported' in each ? [`${nameOf(each.imported)}: ${each.local.name}`] : []))
      const whole = node.specifiers.flatMap((each) => ('imported' in each ? [] : [each.local.name]))
      const targets = named.length > 0 ? [...whole, `{ ${named.join(', ')} }`] : whole
      replace(node, targets.map((target) => `const ${target} = ${module};`).join('\n') || `${module};`)
    },
    ExportNamedDeclaration(node) {
      if (node.declaration !== null) refuse(node)
      const from = node.source === null ? '' : `${load(node.source.value, fileName)}.`
      replace(node, node.specifiers.map(({ exported, local }) => `exports.${nameOf(exported)} = ${from}${nameOf(local)};`).join('\n'))
    },
    // A function of this name would hide the loader's.
    FunctionDeclaration: ({ id }) => id?.name === 'require' && refuse(id),
    ExportAllDeclaration: refuse,
    ExportDefaultDeclaration: refuse,
    CallExpression(node) {
      if (node.callee.type !== 'Identifier' || node.callee.name !== REQUIRE_NOW) return
      const [argument] = node.arguments
      if (argument?.type === 'ImportExpression') synchronous.set(argument.start, node)
      else refuse(node)
    },
    // Jest refuses `import()` by default.
    ImportExpression(node) {
      if (node.source.type !== 'Literal') return refuse(node)
      const [module, call] = [load(String(node.source.value), fileName), synchronous.get(node.start)]
      if (call === undefined) replace(node, `Promise.resolve().then(() => ${module})`)
      else replace(call, module)
    },
    MetaProperty(node) {
      if (node.meta.name === 'import') replace(node, IMPORT_META)
    },
  }).visit(parseAst(code))
  return `"use strict";\n${edits.reduceRight((rest, { start, end, text }) => rest.slice(0, start) + text + rest.slice(end), code)}`
}

/** Returns an entry point's exports by the chunk that defines them. */
function exportsByChunk({ code, fileName }: Chunk) {
  const own = `./${posix.basename(fileName)}`
  const imported = new Map<string, [name: string, module: string]>()
  const chunks = new Map<string, { name: string; exported: string }[]>()
  for (const node of parseAst(code).body) {
    if (node.type === 'ImportDeclaration') {
      for (const each of node.specifiers) if ('imported' in each) imported.set(each.local.name, [nameOf(each.imported), node.source.value])
    } else if (node.type === 'ExportNamedDeclaration') {
      for (const { local, exported } of node.specifiers) {
        const [name, module] = (node.source === null && imported.get(nameOf(local))) || [nameOf(exported), own]
        chunks.set(module, [...(chunks.get(module) ?? []), { name, exported: nameOf(exported) }])
      }
    }
  }
  return chunks
}

/**
 * Writes an entry point's ES module. It takes each name from the chunk that defines it, so that an application's bundler can drop the
 * others. A short file stands before each large chunk, because Node.js scans the whole text of a file that an ES module imports.
 * @param file the entry point as CommonJS
 * @param lengths of the chunks, by name
 */
function writeWrapper(entry: Chunk, file: string, lengths: ReadonlyMap<string, number>) {
  const lines = [...exportsByChunk(entry)].map(([module, names], at) => {
    if ((lengths.get(posix.join(posix.dirname(entry.fileName), module)) ?? 0) < LARGE_CHUNK_LENGTH)
      return `export { ${names.map(({ name, exported }) => `${name} as ${exported}`).join(', ')} } from '${module}'\n`
    const short = file.replace(/cjs$/, `${at}.cjs`)
    const assignments = names.map(({ name, exported }) => `exports.${exported} = chunk.${name};\n`)
    writeFileSync(short, `"use strict";\nconst chunk = require("${module}");\n${assignments.join('')}`)
    return `export { ${names.map(({ exported }) => exported).join(', ')} } from './${basename(short)}'\n`
  })
  writeFileSync(file.replace(/cjs$/, 'js'), lines.join('') || `import './${basename(file)}'\n`)
}

export function requireNoCycle(chunks: readonly Chunk[]) {
  const left = new Map(chunks.map(({ fileName, imports }) => [fileName, imports]))
  while (left.size > 0) {
    const { size } = left
    for (const [name, imports] of left) if (!imports.some((each) => left.has(each))) left.delete(name)
    if (left.size === size) throw new Error(`bundle: these chunks have an import cycle: ${[...left.keys()].join(', ')}`)
  }
}

/** @param chunks ES modules whose names end in `.cjs` */
export function writeCommonJs(chunks: readonly Chunk[], folder: string) {
  requireNoCycle(chunks)
  writeFileSync(
    join(folder, TIMERS_FILE),
    TIMERS.map((name) => `exports["${name}"] = { ...process.getBuiltinModule("${name}") };\n`).join(''),
  )
  const lengths = new Map(chunks.map(({ fileName, code }) => [fileName, code.length]))
  for (const chunk of chunks) {
    const file = join(folder, chunk.fileName)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, asAscii(toCommonJs(chunk, loadInPackage)))
    if (chunk.isEntry) writeWrapper(chunk, file, lengths)
  }
}
