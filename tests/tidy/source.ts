/** The files of the repository as the tidy rules see them: text, and a syntax tree on demand. */
import { readdirSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'

export const repositoryRoot = fileURLToPath(new URL('../..', import.meta.url))

export interface Source {
  /** Path from the root of the repository, with forward slashes. */
  readonly path: string
  readonly text: string
}

/** A rule violation at one line of a file. */
export interface Finding {
  readonly path: string
  /** 1-based. */
  readonly line: number
  readonly message: string
}

const SKIPPED_FOLDERS = new Set(['node_modules', 'dist', 'coverage', '.git', '.demo'])
const TEXT_FILE = /\.(ts|mts|mjs|js|json|md|txt|yml|yaml|sh|html|css|proto)$|(^|\/)(LICENSE|\.gitignore|\.editorconfig|\.npmrc|\.ci\/run)$/
const CODE_FILE = /\.(ts|mts|mjs|js)$/

export function readRepository(root: string = repositoryRoot): readonly Source[] {
  const found: Source[] = []
  const visit = (folder: string): void => {
    const entries = readdirSync(join(root, folder), { withFileTypes: true })
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = join(folder, entry.name).split(sep).join('/')
      if (entry.isDirectory()) {
        if (!SKIPPED_FOLDERS.has(entry.name)) visit(path)
      } else if (entry.isFile() && TEXT_FILE.test(path)) {
        found.push({ path, text: readFileSync(join(root, path), 'utf8') })
      }
    }
  }
  visit('')
  return found
}

export const isCode = (path: string): boolean => CODE_FILE.test(path)

/** Whether the file is an exported test suite. Such suites ship in packages, but follow the rules for tests. */
export const isSuite = (path: string): boolean => /\/conformance\//.test(path)

/** Whether the file is generated, and therefore exempt from style rules. */
export const isGenerated = (path: string): boolean => /\/generated\//.test(path)

export const packageOf = (path: string): string | undefined => /^packages\/([^/]+)\//.exec(path)?.[1]

const trees = new WeakMap<Source, ts.SourceFile>()

export function parse(source: Source): ts.SourceFile {
  let tree = trees.get(source)
  if (tree === undefined) {
    const kind = /\.m?js$/.test(source.path) ? ts.ScriptKind.JS : ts.ScriptKind.TS
    tree = ts.createSourceFile(source.path, source.text, ts.ScriptTarget.ES2025, true, kind)
    trees.set(source, tree)
  }
  return tree
}

export const lineOf = (tree: ts.SourceFile, position: number): number => tree.getLineAndCharacterOfPosition(position).line + 1

/** Calls `visitor` for every node, parents first. */
export function walk(node: ts.Node, visitor: (node: ts.Node) => void): void {
  visitor(node)
  ts.forEachChild(node, (child) => walk(child, visitor))
}

/** One line per finding, for the message of a failed test. */
export const report = (findings: readonly Finding[]): string =>
  findings.map((finding) => `${finding.path}:${finding.line} ${finding.message}`).join('\n')

/** Whether a test runner collects this file. Test support files do not count. */
export const hasTests = (path: string): boolean => /\.test\.(ts|mjs)$/.test(path)
