// @ts-check
/** Finds the relative links of Markdown pages. */
import { posix } from 'node:path'

const LINK = /(?<!`)!?\[(?:[^\]\\]|\\.)*\]\(\s*<?([^)\s>]+)>?(?:\s+"[^"]*")?\s*\)|^\s{0,3}\[[^\]]+\]:\s*<?([^\s>]+)>?/g

/** Replaces code blocks and spans with spaces, which preserves line numbers. @param {string} text */
const withoutCode = (text) =>
  text
    .replace(/^(\s*)(```|~~~)[^\n]*\n[\s\S]*?^\s*\2[^\n]*$/gm, (block) => block.replace(/[^\n]/g, ' '))
    .replace(/`[^`\n]*`/g, (span) => ' '.repeat(span.length))

/** @param {string} text */
export const relativeLinks = (text) =>
  withoutCode(text)
    .split('\n')
    .flatMap((line, at) => [...line.matchAll(LINK)].map((match) => ({ link: match[1] ?? match[2] ?? '', line: at + 1 })))
    .filter(({ link }) => !/^[a-z][a-z+.-]*:/i.test(link))
    .map(({ link, line }) => ({ link: decodeURI(link), line }))

/** The files and folders that a page links to, as paths from the root. @param {string} page @param {string} text */
export const linkedPaths = (page, text) =>
  relativeLinks(text)
    .filter(({ link }) => !link.startsWith('#'))
    .map(({ link }) => posix.join(posix.dirname(page), link.replace(/\/?(#.*)?$/, '')))
