/** Finds the declaration files that the package must ship. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'
import { Visitor } from 'rolldown/utils'

export const declarationsOf = (file: string) => file.replace(/\.js$/, '.d.ts')

/** Lists the modules that a declaration file imports or re-exports. An example in a comment does not count. */
function specifiersIn(file: string) {
  const specifiers: string[] = []
  const add = ({ source }: { source: { value: string } | null }) => {
    if (source !== null) specifiers.push(source.value)
  }
  const visitor = new Visitor({ ImportDeclaration: add, ExportNamedDeclaration: add, ExportAllDeclaration: add, TSImportType: add })
  visitor.visit(parseAst(readFileSync(file, 'utf8'), { lang: 'dts' }))
  return specifiers
}

/**
 * Returns the declaration files of the entry points, and those of Balsa's that they import, directly or not. Throws if one is missing,
 * because an application's compiler would silently give its names the type `any`.
 * @param entries the compiled entry points
 * @param packages the compiled file of each `@balsa/NAME` and its subpaths
 */
export function publicDeclarations(entries: readonly string[], packages: ReadonlyMap<string, string>) {
  const found = new Set(entries.map(declarationsOf))
  for (const file of found) {
    for (const specifier of specifiersIn(file)) {
      const isRelative = specifier.startsWith('.')
      if (!isRelative && !specifier.startsWith('@balsa/')) continue
      const imported = isRelative ? join(dirname(file), specifier) : packages.get(specifier)
      if (imported === undefined || !existsSync(declarationsOf(imported)))
        throw new Error(`${file} imports ${specifier}, which has no declaration file. Correct the import, or run \`npm run clean\` first.`)
      found.add(declarationsOf(imported))
    }
  }
  return [...found]
}
