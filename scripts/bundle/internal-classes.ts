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
import type { ESTree } from 'rolldown/utils'
import { declarationsOf } from './declarations.ts'

/** The fields of a syntax node that can refer to a declaration. Each kind of node has some of them. */
interface Syntax {
  kind?: string
  static?: boolean
  name?: string
  right?: Syntax
  property?: Syntax
  typeName?: Syntax
  exprName?: Syntax
  qualifier?: Syntax | null
  source?: { value: string }
  superClass?: Syntax | null
  expression?: Syntax
  implements?: Syntax[]
  extends?: Syntax[]
}

interface Declaration extends Syntax {
  type: string
  id: { name: string }
}

/** All files are the compiler's output. */
interface Layout {
  folders: readonly string[]
  /** The entry points. */
  entries: readonly string[]
  /** The file of each `@balsa/NAME` and its subpaths. */
  packages: ReadonlyMap<string, string>
}

interface Module {
  declarations: Declaration[]
  /** What each imported or renamed name stands for. */
  aliases: Map<string, { file: string; name: string }>
  exports: string[]
  /** The files of its `export *`. */
  reexported: string[]
}

/** Returns the last part of a qualified name. */
const nameOf = (node: Syntax) => (node.right ?? node.property ?? node).name ?? ''

/**
 * Lists the names that a declaration refers to.
 * @param isExported constructors and static members count only if an application can import the class
 * @returns `from` is the module of an `import('…').Name`
 */
function mentionsIn(value: unknown, isExported: boolean): { name: string; from?: string | undefined }[] {
  if (typeof value !== 'object' || value === null) return []
  const node: Syntax = value
  if (!isExported && (node.kind === 'constructor' || node.static === true)) return []
  const { typeName, exprName, qualifier, superClass, expression, ...rest } = node
  const named = [typeName, exprName, superClass, expression].flatMap((name) => (name ? [{ name: nameOf(name) }] : []))
  const imported = qualifier ? [{ name: nameOf(qualifier), from: node.source?.value }] : []
  return [...named, ...imported, ...Object.values(rest).flatMap((child) => mentionsIn(child, isExported))]
}

function parentsOf({ superClass, implements: implemented = [], extends: extended = [] }: Declaration): string[] {
  return [superClass, ...[...implemented, ...extended].map(({ expression }) => expression)].flatMap((parent) =>
    parent ? [nameOf(parent)] : [],
  )
}

const textOf = (name: ESTree.ModuleExportName | ESTree.BindingIdentifier) => (name.type === 'Literal' ? name.value : name.name)

/** Returns what a statement declares under a name. */
function declaredBy(statement: ESTree.Node | null): Declaration[] {
  const nodes: (ESTree.Node | null)[] = statement?.type === 'VariableDeclaration' ? statement.declarations : [statement]
  return nodes.filter((node) => node !== null && 'id' in node && node.id !== null) as Declaration[]
}

function readModule(file: string, locate: (specifier: string, importer: string) => string): Module {
  const module: Module = { declarations: [], aliases: new Map(), exports: [], reexported: [] }
  for (const statement of parseAst(readFileSync(file, 'utf8'), { lang: 'dts' }).body) {
    const isExport = statement.type.startsWith('Export')
    const source = 'source' in statement && statement.source ? locate(statement.source.value, file) : file
    if (statement.type === 'ExportAllDeclaration') module.reexported.push(source)
    for (const specifier of 'specifiers' in statement ? statement.specifiers : []) {
      const local = textOf(specifier.local)
      const imported = 'imported' in specifier ? textOf(specifier.imported) : local
      const exported = 'exported' in specifier ? textOf(specifier.exported) : local
      if (source !== file || exported !== local) module.aliases.set(exported, { file: source, name: imported })
      if (isExport) module.exports.push(exported)
    }
    const declared = declaredBy('declaration' in statement ? statement.declaration : statement)
    module.declarations.push(...declared)
    if (isExport) module.exports.push(...declared.map(({ id }) => id.name))
  }
  return module
}

const declarationFilesIn = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.d.ts') && !/\.test(-support)?\./.test(path))
    .map((path) => join(folder, path))

/** Returns a function that tells whether a compiled file's class is internal. */
export function internalClasses({ folders, entries, packages }: Layout): (file: string, name: string) => boolean {
  const locate = (specifier: string, importer: string) =>
    declarationsOf(specifier.startsWith('.') ? join(dirname(importer), specifier) : (packages.get(specifier) ?? specifier))
  const modules = new Map(folders.flatMap(declarationFilesIn).map((file) => [file, readModule(file, locate)]))

  /** Identifies the declaration that a name stands for. Empty if it is not ours. */
  function originOf(file: string, name: string): string[] {
    const module = modules.get(file)
    if (module === undefined) return []
    if (module.declarations.some(({ id }) => id.name === name)) return [`${file} ${name}`]
    const alias = module.aliases.get(name)
    return alias === undefined ? module.reexported.flatMap((other) => originOf(other, name)) : originOf(alias.file, alias.name)
  }

  function exportsOf(file: string): string[] {
    const { exports = [], reexported = [] } = modules.get(file) ?? {}
    return [...exports.flatMap((name) => originOf(file, name)), ...reexported.flatMap(exportsOf)]
  }

  const exported = new Set(entries.map(declarationsOf).flatMap(exportsOf))
  const visible = new Set(exported)
  /** For each declaration, those that are public if it is. */
  const links = new Map<string, string[]>()
  const link = (from: string, to: string[]) => links.set(from, [...(links.get(from) ?? []), ...to])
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
