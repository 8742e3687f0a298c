// @ts-check
/** Extracts the examples of Markdown pages and of API comments. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'

/** @typedef {{ page: string, anchor: string, line: number, language: string, code: string }} Block */

const HEADING_OR_BLOCK = /^#+ (.*)$|^( *)(`{3,}|~{3,})(\w*).*\n([^]*?)^ *\3/gm

/** The fenced blocks of a page, each with the anchor of the heading above it. @param {string} page @returns {Block[]} */
export function blocksOf(page, text = readFileSync(join(root, page), 'utf8')) {
  const blocks = []
  let anchor = ''
  for (const match of text.matchAll(HEADING_OR_BLOCK)) {
    const [, heading, indent, , language = '', code = ''] = match
    const line = text.slice(0, match.index).split('\n').length
    if (heading === undefined) blocks.push({ page, anchor, line, language, code: code.replace(new RegExp(`^${indent}`, 'gm'), '') })
    else
      anchor = heading
        .toLowerCase()
        .replace(/[^\w -]/g, '')
        .replaceAll(' ', '-')
  }
  return blocks
}

/** @param {string} place `PAGE` or `PAGE#ANCHOR` @param {string} language @param {number} [index] only this one of the blocks */
export function selectBlocks(place, language, index) {
  const [page = '', anchor] = place.split('#')
  const blocks = blocksOf(page)
    .filter((block) => block.language === language && (anchor === undefined || block.anchor === anchor))
    .filter((_, at) => index === undefined || at === index)
  if (blocks.length === 0) throw new Error(`${place} has no such ${language} block`)
  return blocks
}

/**
 * The code of the selected blocks, for a test that runs it. Pass literals: tests/tidy/examples.test.ts finds these calls.
 * @param {Parameters<typeof selectBlocks>} selection
 */
export const codeOf = (...selection) =>
  selectBlocks(...selection)
    .map(({ code }) => code)
    .join('')

/** The code of each example tag in a source file. @param {string} text */
export const apiExamplesOf = (text) =>
  [...text.matchAll(/@example\b([^]*?)(?=\* @|\*\/)/g)].map(([, code = '']) => code.replace(/^ *\* ?/gm, '').trim())
