/** Text rules: markers of unfinished work, machine-specific paths, and links in documents. */
import { posix } from 'node:path'
import { relativeLinks } from '../../scripts/links.ts'
import type { Finding, Source } from './source.js'
import { hasTests } from './source.js'

// Concatenated so that this file does not break its own rules.
const UNFINISHED = new RegExp(`\\b(${['TO' + 'DO', 'FIX' + 'ME', 'XX' + 'X'].join('|')})\\b`)
const MACHINE_PATH = /(?<![\w.~$}*-])\/(?:root|home|Users)(?:\/[\w.-]+|(?=['"`\s),;:]|$))/

function matchingLines(source: Source, pattern: RegExp, message: (found: string) => string): Finding[] {
  return source.text.split('\n').flatMap((text, index) => {
    const found = pattern.exec(text)
    return found === null ? [] : [{ path: source.path, line: index + 1, message: message(found[0]) }]
  })
}

/** Reports markers of unfinished work, which belongs in an issue. */
export const unfinishedMarks = (source: Source): Finding[] =>
  source.path === 'package-lock.json' ? [] : matchingLines(source, UNFINISHED, (word) => `${word}: open an issue instead`)

export const machinePaths = (source: Source): Finding[] =>
  matchingLines(source, MACHINE_PATH, (path) => `${path} exists only on the machine of the author`)

const MOCKED_MODULE = /\bvi\.(?:mock|doMock)\(/

/** Reports `vi.mock`. Test files share a module cache, so it silently has no effect on a module that is already loaded. */
export const mockedModules = (source: Source): Finding[] =>
  matchingLines(
    source,
    MOCKED_MODULE,
    () => 'vi.mock has no effect on a module that is already loaded: inject the dependency, or use vi.spyOn',
  )

const HOOK_OF_MODULE = /^(?:before|after)(?:Each|All)\(/

/** Reports top-level hooks in shared modules. They apply only to the first test file that imports the module in each worker. */
export const sharedHooks = (source: Source): Finding[] =>
  hasTests(source.path)
    ? []
    : matchingLines(source, HOOK_OF_MODULE, () => 'a hook in a shared module applies to one test file only: use onTestFinished')

/** Reports relative links in Markdown files whose target file or heading does not exist. */
export function brokenLinks(source: Source, exists: (path: string) => boolean, read: (path: string) => string): Finding[] {
  if (!source.path.endsWith('.md')) return []
  return relativeLinks(source.text).flatMap(({ link, line }) => {
    const message = linkFault(source, link, exists, read)
    return message === undefined ? [] : [{ path: source.path, line, message }]
  })
}

function linkFault(source: Source, link: string, exists: (path: string) => boolean, read: (path: string) => string): string | undefined {
  const [file = '', anchor] = link.split('#')
  if (file.startsWith('/')) return `link ${link} is absolute`
  const target = file === '' ? source.path : posix.normalize(posix.join(posix.dirname(source.path), file))
  if (file !== '' && (target.startsWith('../') || !exists(target))) return `link ${link}: ${target} does not exist`
  if (anchor === undefined || anchor === '' || !target.endsWith('.md')) return undefined
  const text = file === '' ? source.text : read(target)
  return headingAnchors(text).has(anchor) ? undefined : `link ${link}: ${target} has no such heading`
}

/** Derives anchors as GitHub does: lower case, spaces to hyphens, punctuation dropped, repeats numbered. */
function headingAnchors(text: string): ReadonlySet<string> {
  const anchors = new Set<string>()
  const seen = new Map<string, number>()
  for (const match of text.replace(/^(```|~~~)[\s\S]*?^\1/gm, '').matchAll(/^#{1,6}\s+(.+?)\s*#*$/gm)) {
    const base = (match[1] ?? '')
      .toLowerCase()
      .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replace(/\s/g, '-')
    const count = seen.get(base) ?? 0
    seen.set(base, count + 1)
    anchors.add(count === 0 ? base : `${base}-${count}`)
  }
  return anchors
}
