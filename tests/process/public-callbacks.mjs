// @ts-check
/** Finds, in the package's declarations, every place where an application can hand a function to Balsa. */
import { join } from 'node:path'
import * as balsa from 'balsa'
import ts from 'typescript'
import { root } from '../../scripts/processes.mjs'

/** Names a declaration by those that enclose it, as in `Queue.work.handler`. @param {ts.Node} node @returns {string[]} */
function pathOf(node) {
  if (ts.isSourceFile(node)) return []
  const name = ts.getNameOfDeclaration(/** @type {ts.Declaration} */ (node))
  return [...pathOf(node.parent), ...(name !== undefined && ts.isIdentifier(name) ? [name.text] : [])]
}

/** @param {ts.Node | undefined} node */
const isOurs = (node) => node?.getSourceFile().fileName.includes('/dist/bundle/') === true

/** @param {ts.Type} type */
const isReference = (type) => 'objectFlags' in type && (Number(type.objectFlags) & ts.ObjectFlags.Reference) !== 0

/** @param {readonly string[]} skipped the exports and members to leave out, with all that only they lead to */
export function publicCallbacks(skipped) {
  const files = ['index', 'keyv'].map((name) => join(root, `packages/balsa/dist/bundle/${name}.d.ts`))
  const program = ts.createProgram(files, { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.esnext.d.ts'], types: [] })
  const checker = program.getTypeChecker()
  /** @type {Set<string>} */
  const found = new Set()
  const seen = new Set()

  /** @param {ts.Symbol} symbol @param {boolean} isGiven whether the application supplies the value */
  function visitSymbol(symbol, isGiven) {
    const [node] = symbol.declarations ?? []
    if (node === undefined || !isOurs(node) || symbol.name.startsWith('__@')) return
    const name = pathOf(node).join('.')
    const key = [node.getSourceFile().fileName, node.pos, isGiven].join()
    if (seen.has(key) || skipped.includes(name)) return
    seen.add(key)
    visit(checker.getTypeOfSymbol(symbol), name, isGiven, new Set())
  }

  /** @param {ts.Type} type @param {string} name @param {boolean} isGiven @param {Set<ts.Type>} visited */
  function visit(type, name, isGiven, visited) {
    if (visited.has(type)) return
    visited.add(type)
    const signatures = type.getCallSignatures()
    if (isGiven && signatures.length > 0) found.add(name)
    for (const { parameters } of signatures) for (const parameter of parameters) visitSymbol(parameter, !isGiven)
    for (const property of type.getProperties()) visitSymbol(property, isGiven)
    const inner = [
      ...(type.isUnionOrIntersection() ? type.types : []),
      ...signatures.map((signature) => signature.getReturnType()),
      ...(isReference(type) && !isOurs(type.symbol?.declarations?.[0]) ? checker.getTypeArguments(/** @type {never} */ (type)) : []),
      type.getStringIndexType(),
      type.getConstraint(),
    ]
    for (const each of inner) if (each !== undefined) visit(each, name, isGiven, visited)
  }

  for (const file of files) {
    const module = checker.getSymbolAtLocation(/** @type {ts.Node} */ (program.getSourceFile(file)))
    for (const exported of checker.getExportsOfModule(/** @type {ts.Symbol} */ (module))) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
      if (symbol.flags & ts.SymbolFlags.Class) visit(checker.getDeclaredTypeOfSymbol(symbol), symbol.name, false, new Set())
      if (symbol.name in balsa) visitSymbol(symbol, false)
    }
  }
  return [...found].sort()
}
