/** Checks that every exported name is listed and documented. */
import { readFileSync } from 'node:fs'
import ts from 'typescript'
import { expect, it } from 'vitest'
import { createProgram, entries, exportsOf, isGenerated, membersOf } from '../../scripts/api/surface.ts'

/** Matches the files whose members need no doc comment, because the type's comment or the file's header describes them. */
const DESCRIBED_AS_A_WHOLE =
  /\/packages\/(?:util\/src\/errors|raft\/src\/(?:base\/types|ports\/[\w-]+|log\/storage|core\/(?:effects|messages)))\.ts$/

const program = createProgram()
const checker = program.getTypeChecker()
const exported = exportsOf(program)
const written = entries().filter(({ file }) => !isGenerated(file))

it.each(written)('$name lists its exports by name, without `export *`', ({ file }) => {
  const { statements } = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.Latest, true)
  const unnamed = statements.filter(ts.isExportDeclaration).filter(({ exportClause }) => exportClause === undefined)
  expect(unnamed.map((node) => node.getText())).toEqual([])
})

it('every exported name and its members have a doc comment', () => {
  const isExempt = ({ declarations }: ts.Symbol): boolean =>
    (declarations ?? []).map((node) => node.getSourceFile().fileName).some((file) => isGenerated(file) || DESCRIBED_AS_A_WHOLE.test(file))
  const lacksComment = (symbol: ts.Symbol): boolean => !isExempt(symbol) && symbol.getDocumentationComment(checker).length === 0
  const missing = exported.flatMap(({ name, symbol }) =>
    [symbol, ...membersOf(checker, symbol)].filter(lacksComment).map((each) => (each === symbol ? name : `${name}.${each.name}`)),
  )
  expect([...new Set(missing)]).toEqual([])
}, 120_000)
