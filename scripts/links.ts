/** Finds the relative links of Markdown pages. */
import { existsSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'

const LINK = /(?<!`)!?\[(?:[^\]\\]|\\.)*\]\(\s*<?([^)\s>]+)>?(?:\s+"[^"]*")?\s*\)|^\s{0,3}\[[^\]]+\]:\s*<?([^\s>]+)>?/g

/** Replaces code blocks and spans with spaces, which preserves line numbers. */
const withoutCode = (text: string) =>
  text
    .replace(/^(\s*)(```|~~~)[^\n]*\n[\s\S]*?^\s*\2[^\n]*$/gm, (block) => block.replace(/[^\n]/g, ' '))
    .replace(/`[^`\n]*`/g, (span) => ' '.repeat(span.length))

export const relativeLinks = (text: string) =>
  withoutCode(text)
    .split('\n')
    .flatMap((line, at) => [...line.matchAll(LINK)].map((match) => ({ link: match[1] ?? match[2] ?? '', line: at + 1 })))
    .filter(({ link }) => !/^[a-z][a-z+.-]*:/i.test(link))
    .map(({ link, line }) => ({ link: decodeURI(link), line }))

const pathOf = (page: string, link: string) => posix.join(posix.dirname(page), link.replace(/\/?(#.*)?$/, ''))

/** The links of the pages among `files` whose targets do not exist. */
export const deadLinks = (folder: string, files: readonly string[]) =>
  files
    .filter((file) => file.endsWith('.md'))
    .flatMap((page) =>
      relativeLinks(readFileSync(join(folder, page), 'utf8'))
        .filter(({ link }) => !existsSync(join(folder, pathOf(page, link))))
        .map(({ link, line }) => `${page}:${line}: ${link}`),
    )

/** Replaces each selected link by its path from the root, which follows the link's text unless that only names the file. */
export const withLinksAsPaths = (page: string, text: string, selects: (path: string) => boolean) =>
  text.replace(/\[([^[\]]*)\]\(([^)\s:]+)\)/g, (whole, label, link) => {
    const path = pathOf(page, link)
    if (!selects(path)) return whole
    return path.endsWith(label.replaceAll('`', '')) && /[./]/.test(label) ? `\`${path}\`` : `${label} (\`${path}\`)`
  })
