/** Rules that the linter lacks: no test is skipped unconditionally, in Vitest or node:test, and comments are no wider than code. */
import ts from 'typescript'
import type { Finding, Source } from './source.js'
import { hasTests, isCode, isGenerated, isSuite, lineOf, parse, walk } from './source.js'

const RUNNERS = new Set(['it', 'test', 'describe', 'suite', 'bench'])
const SKIP_MODIFIERS = new Set(['only', 'skip', 'todo', 'fails'])
const SHORT_FORMS = new Set(['xit', 'fit', 'xtest', 'xdescribe', 'fdescribe'])

/** Reports unconditional `skip`, `only` and similar modifiers, which silently drop tests. `skipIf(condition)` is allowed. */
export function leftOutTests(source: Source): Finding[] {
  if (!hasTests(source.path) && !isSuite(source.path)) return []
  const tree = parse(source)
  const findings: Finding[] = []
  const find = (node: ts.Node, what: string): void => {
    findings.push({ path: source.path, line: lineOf(tree, node.getStart(tree)), message: `${what} leaves tests out` })
  }
  walk(tree, (node) => {
    if (ts.isPropertyAccessExpression(node) && SKIP_MODIFIERS.has(node.name.text)) {
      const runner = firstName(node.expression)
      if (runner !== undefined && RUNNERS.has(runner)) find(node, `${runner}.${node.name.text}`)
    }
    if (!ts.isCallExpression(node)) return
    const called = firstName(node.expression)
    if (called === undefined) return
    if (SHORT_FORMS.has(called) && ts.isIdentifier(node.expression)) find(node, called)
    if (RUNNERS.has(called))
      for (const argument of node.arguments) for (const option of skipOptions(argument)) find(option, option.getText(tree))
  })
  return findings
}

/** Returns the first identifier of a property chain, such as `it` for `it.concurrent.each`. */
function firstName(node: ts.Expression): string | undefined {
  let current = node
  while (ts.isPropertyAccessExpression(current)) current = current.expression
  return ts.isIdentifier(current) ? current.text : undefined
}

/**
 * Returns the test options that unconditionally keep tests from running, such as `{ skip: true }`. An option with a computed value, such as
 * `{ skip: isWindows }`, is allowed and is not returned.
 */
function skipOptions(argument: ts.Expression): readonly ts.PropertyAssignment[] {
  if (!ts.isObjectLiteralExpression(argument)) return []
  return argument.properties.filter(ts.isPropertyAssignment).filter((property) => {
    const constant = property.initializer.kind === ts.SyntaxKind.TrueKeyword || ts.isStringLiteralLike(property.initializer)
    return ts.isIdentifier(property.name) && SKIP_MODIFIERS.has(property.name.text) && constant
  })
}

const MAX_COMMENT_COLUMNS = 140

/** Reports overlong comment lines, which the formatter does not wrap. Lines with aligned columns are exempt. */
export function commentWidth(source: Source): Finding[] {
  if (!isCode(source.path) || isGenerated(source.path)) return []
  return source.text.split('\n').flatMap((line, index) => {
    const text = /^\s*(?:\/\*\*?|\*|\/\/) (?!biome-ignore)(.*)$/.exec(line)?.[1]
    if (text === undefined || line.length <= MAX_COMMENT_COLUMNS || /\S {2,}\S/.test(text)) return []
    return [{ path: source.path, line: index + 1, message: `a comment of ${line.length} columns; at most ${MAX_COMMENT_COLUMNS}` }]
  })
}
