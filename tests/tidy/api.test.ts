/** Checks that every exported name is either marked as deprecated or documented. */
import { readFileSync } from 'node:fs'
import ts from 'typescript'
import { expect, it } from 'vitest'
import { createProgram, entries, exportsOf, isGenerated, membersOf } from '../../scripts/api/surface.mjs'

/** Matches the files whose members need no doc comment, because the type's comment or the file's header describes them. */
const DESCRIBED_AS_A_WHOLE = /\/packages\/raft\/src\/(?:base\/(?:errors|types)|ports\/[\w-]+|log\/storage|core\/(?:effects|messages))\.ts$/

const program = createProgram()
const checker = program.getTypeChecker()
const exported = exportsOf(program)
const written = entries().filter(({ file }) => !isGenerated(file))

/** The export statements of an entry point, with those of its deprecated.ts. */
function statementsOf(file: string): readonly ts.ExportDeclaration[] {
  const { statements } = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.Latest, true)
  const isList = (node: ts.Node): boolean => node.getText().startsWith("export * from './deprecated.js'")
  return statements
    .filter(ts.isExportDeclaration)
    .flatMap((node) => (isList(node) ? statementsOf(file.replace(/index(?=(\.d)?\.ts$)/, 'deprecated')) : [node]))
}

it.each(written)('$name keeps its deprecated names, and no others, in deprecated.ts', ({ file }) => {
  const misplaced = statementsOf(file)
    .flatMap(({ exportClause }) => (exportClause !== undefined && ts.isNamedExports(exportClause) ? [...exportClause.elements] : []))
    .filter((name) => (ts.getJSDocDeprecatedTag(name) !== undefined) !== name.getSourceFile().fileName.endsWith('deprecated.ts'))
  expect(misplaced.map((name) => name.getText())).toEqual([])
})

it.each(written)('$name lists its exports by name, without `export *`', ({ file }) => {
  expect(statementsOf(file).flatMap((node) => (node.exportClause === undefined ? [node.getText()] : []))).toEqual([])
})

it.each(written)('$name has the same deprecated names in its built declarations', ({ name, declarations }) => {
  const built = statementsOf(declarations)
    .flatMap(({ exportClause }) => (exportClause !== undefined && ts.isNamedExports(exportClause) ? [...exportClause.elements] : []))
    .filter((specifier) => ts.getJSDocDeprecatedTag(specifier) !== undefined)
  const expected = exported.filter(({ entry, isDeprecated }) => entry === name && isDeprecated)
  expect(new Set(built.map((specifier) => specifier.name.text))).toEqual(new Set(expected.map((each) => each.name)))
})

it('a name is deprecated either in every entry point that exports it, or in none', () => {
  const supported = new Set(exported.flatMap(({ symbol, isDeprecated }) => (isDeprecated ? [] : [symbol])))
  expect(
    exported.flatMap(({ entry, name, symbol, isDeprecated }) => (isDeprecated && supported.has(symbol) ? [`${entry} ${name}`] : [])),
  ).toEqual([])
})

it('every supported name and its members have a doc comment', () => {
  const isExempt = ({ declarations }: ts.Symbol): boolean =>
    (declarations ?? []).map((node) => node.getSourceFile().fileName).some((file) => isGenerated(file) || DESCRIBED_AS_A_WHOLE.test(file))
  const lacksComment = (symbol: ts.Symbol): boolean => !isExempt(symbol) && symbol.getDocumentationComment(checker).length === 0
  const missing = exported
    .filter(({ isDeprecated }) => !isDeprecated)
    .flatMap(({ name, symbol }) =>
      [symbol, ...membersOf(checker, symbol)].filter(lacksComment).map((each) => (each === symbol ? name : `${name}.${each.name}`)),
    )
  expect([...new Set(missing)]).toEqual([])
}, 120_000)
