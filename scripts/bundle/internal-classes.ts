// @ts-check
/**
 * Finds the classes whose instances never reach an application, from the compiler's declarations.
 *
 * A declaration is public if an entry point exports it, if a public declaration mentions it, or if it extends or implements a public one.
 * So is a class that extends or implements a type that is not ours, such as `AsyncIterator`, and a class without a declaration.
 * A class that an application gets as an interface must therefore say `implements`.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'

/**
 * @typedef {object} Module
 * @property {any[]} declarations
 * @property {Map<string, { file: string, name: string }>} aliases what each imported or renamed name stands for
 * @property {string[]} exports
 * @property {string[]} reexported the files of its `export *`
 */

/** Returns the last part of a qualified name. @param {any} node @returns {string} */
const nameOf = (node) => (node.right ?? node.property ?? node).name

/**
 * Lists the names that a declaration refers to.
 * @param {any} node @param {boolean} isExported constructors and static members count only if an application can import the class
 * @returns {{ name: string, from?: string }[]} `from` is the module of an `import('…').Name`
 */
function mentionsIn(node, isExported) {
  if (typeof node !== 'object' || node === null) return []
  if (!isExported && (node.kind === 'constructor' || node.static === true)) return []
  const { typeName, exprName, qualifier, superClass, expression, ...rest } = node
  const named = [typeName, exprName, superClass, expression].flatMap((name) => (name ? [{ name: nameOf(name) }] : []))
  const imported = qualifier ? [{ name: nameOf(qualifier), from: node.source.value }] : []
  return [...named, ...imported, ...Object.values(rest).flatMap((child) => mentionsIn(child, isExported))]
}

/** @param {any} declaration @returns {string[]} */
function parentsOf({ superClass, implements: implemented = [], extends: extended = [] }) {
  return [superClass, ...[...implemented, ...extended].map(({ expression }) => expression)].filter(Boolean).map(nameOf)
}

/** @param {string} file @param {(specifier: string, importer: string) => string} locate @returns {Module} */
function readModule(file, locate) {
  /** @type {Module} */
  const module = { declarations: [], aliases: new Map(), exports: [], reexported: [] }
  for (const statement of /** @type {any[]} */ (parseAst(readFileSync(file, 'utf8'), { lang: 'dts' }).body)) {
    const isExport = statement.type.startsWith('Export')
    const source = statement.source ? locate(statement.source.value, file) : file
    if (statement.type === 'ExportAllDeclaration') module.reexported.push(source)
    for (const { local, imported = local, exported = local } of statement.specifiers ?? []) {
      if (source !== file || exported.name !== local.name) module.aliases.set(exported.name, { file: source, name: imported.name })
      if (isExport) module.exports.push(exported.name)
    }
    const declaration = isExport ? statement.declaration : statement
    const declared = /** @type {any[]} */ (declaration?.declarations ?? [declaration]).filter((each) => each?.id)
    module.declarations.push(...declared)
    if (isExport) module.exports.push(...declared.map(({ id }) => id.name))
  }
  return module
}

/** @param {string} folder */
const declarationFilesIn = (folder) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.d.ts') && !/\.test(-support)?\./.test(path))
    .map((path) => join(folder, path))

const declarationsOf = (/** @type {string} */ file) => file.replace(/\.js$/, '.d.ts')

/**
 * @param {object} layout all files are the compiler's output
 * @param {readonly string[]} layout.folders
 * @param {readonly string[]} layout.entries the entry points
 * @param {ReadonlyMap<string, string>} layout.packages the file of each `@balsa/NAME` and its subpaths
 * @returns {(file: string, name: string) => boolean} whether a compiled file's class is internal
 */
export function internalClasses({ folders, entries, packages }) {
  /** @param {string} specifier @param {string} importer */
  const locate = (specifier, importer) =>
    declarationsOf(specifier.startsWith('.') ? join(dirname(importer), specifier) : (packages.get(specifier) ?? specifier))
  const modules = new Map(folders.flatMap(declarationFilesIn).map((file) => [file, readModule(file, locate)]))

  /**
   * Identifies the declaration that a name stands for. Empty if it is not ours.
   * @param {string} file @param {string} name @returns {string[]}
   */
  function originOf(file, name) {
    const module = modules.get(file)
    if (module === undefined) return []
    if (module.declarations.some(({ id }) => id.name === name)) return [`${file} ${name}`]
    const alias = module.aliases.get(name)
    return alias === undefined ? module.reexported.flatMap((other) => originOf(other, name)) : originOf(alias.file, alias.name)
  }

  /** @param {string} file @returns {string[]} */
  function exportsOf(file) {
    const { exports = [], reexported = [] } = modules.get(file) ?? {}
    return [...exports.flatMap((name) => originOf(file, name)), ...reexported.flatMap(exportsOf)]
  }

  const exported = new Set(entries.map(declarationsOf).flatMap(exportsOf))
  const visible = new Set(exported)
  /** For each declaration, those that are public if it is. @type {Map<string, string[]>} */
  const links = new Map()
  const link = (/** @type {string} */ from, /** @type {string[]} */ to) => links.set(from, [...(links.get(from) ?? []), ...to])
  for (const [file, { declarations }] of modules) {
    for (const declaration of declarations) {
      const own = `${file} ${declaration.id.name}`
      const mentioned = mentionsIn(declaration, exported.has(own)).flatMap(({ name, from }) =>
        originOf(from === undefined ? file : locate(from, file), name),
      )
      link(own, mentioned)
      const parents = parentsOf(declaration).map((name) => originOf(file, name))
      for (const parent of parents.flat()) link(parent, [own])
      if (declaration.type === 'ClassDeclaration' && parents.some(({ length }) => length === 0)) visible.add(own)
    }
  }
  for (const declaration of visible) for (const linked of links.get(declaration) ?? []) visible.add(linked)
  return (file, name) => {
    const declaration = `${declarationsOf(file)} ${name}`
    return links.has(declaration) && !visible.has(declaration)
  }
}
