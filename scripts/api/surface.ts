/** Reads the public API from the packages' sources. */
import { join } from 'node:path'
import ts from 'typescript'
import { entryPoints } from '../bundle.ts'
import { manifestOf } from '../manifest.ts'
import { root } from '../processes.mjs'

interface Export {
  entry: string
  name: string
  symbol: ts.Symbol
}

const sourceOf = (compiled: string) => compiled.replace(/^(.*[\\/])dist([\\/].*)\.js$/, '$1src$2.ts')

export const isGenerated = (file: string) => /[\\/]src[\\/]generated[\\/]/.test(file)

/** Returns every entry point, named as users import it. */
export const entries = () =>
  entryPoints().map(({ name, file }) => ({
    name: name === 'index' ? 'balsa' : `balsa/${name}`,
    file: sourceOf(file),
    declarations: file.replace(/\.js$/, '.d.ts'),
  }))

/** Creates a TypeScript program that resolves `@balsa/NAME` to its sources, so that no build is needed. */
export function createProgram() {
  const paths = manifestOf(root).workspaces.flatMap((folder) => {
    const { name, exports } = manifestOf(join(root, folder))
    if (name === 'balsa') return []
    return Object.entries(exports).map(([path, target]) => [name + path.slice(1), [sourceOf(join(root, folder, target.default))]])
  })
  return ts.createProgram(
    entries().map(({ file }) => file),
    {
      strict: true,
      module: ts.ModuleKind.NodeNext,
      target: ts.ScriptTarget.ES2025,
      lib: ['lib.es2025.d.ts', 'lib.esnext.disposable.d.ts'],
      types: ['node'],
      typeRoots: [join(root, 'node_modules/@types')],
      paths: Object.fromEntries(paths),
    },
  )
}

export function exportsOf(program: ts.Program): Export[] {
  const checker = program.getTypeChecker()
  return entries().flatMap(({ name: entry, file }) => {
    const source = program.getSourceFile(file)
    const module = source && checker.getSymbolAtLocation(source)
    if (module === undefined) throw new Error(`${file} is not a module`)
    return checker.getExportsOfModule(module).map((exported) => ({
      entry,
      name: exported.name,
      symbol: exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported,
    }))
  })
}

/** The properties and methods that a user sees on a class, an interface or an object type. */
export function membersOf(checker: ts.TypeChecker, symbol: ts.Symbol) {
  const types = [
    ...(symbol.flags & ts.SymbolFlags.Type ? [checker.getDeclaredTypeOfSymbol(symbol)] : []),
    ...(symbol.flags & ts.SymbolFlags.Value && symbol.flags & ts.SymbolFlags.Type ? [checker.getTypeOfSymbol(symbol)] : []),
  ]
  // Skip a union's members, because the union's own comment describes its alternatives.
  return types
    .flatMap((type) => (type.isUnion() ? [] : checker.getPropertiesOfType(type)))
    .filter(({ declarations }) => declarations?.some(isPublicMember))
}

function isPublicMember(node: ts.Declaration) {
  const name = ts.getNameOfDeclaration(node)
  const isHidden = name === undefined || ts.isPrivateIdentifier(name) || ts.isComputedPropertyName(name) || name.getText() === '__brand'
  if (ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')) return false
  const isOurs = !node.getSourceFile().fileName.includes('/node_modules/')
  return isOurs && !isHidden && !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier)
}
