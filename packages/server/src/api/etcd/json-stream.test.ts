import { expect, it } from 'vitest'
import { JsonSplitter } from './json-stream.js'

const VALUES = ['{"a":{"b":"}"}}', '{"quote":"\\"}","backslash":"\\\\"}', '{}']

function split(text: string, pieceLength: number): JsonSplitter & { readonly found: string[] } {
  const splitter = Object.assign(new JsonSplitter(), { found: [] as string[] })
  for (let at = 0; at < text.length; at += pieceLength) splitter.found.push(...splitter.push(text.slice(at, at + pieceLength)))
  return splitter
}

it('finds the values wherever the text is cut', () => {
  const text = VALUES.join('\n')
  for (let length = 1; length <= text.length; length++) {
    const { found } = split(text, length)
    expect(found.map((value) => value.trim())).toEqual(VALUES)
  }
})

it('keeps the beginning of a value', () => {
  const splitter = split('{} {"a"', 2)
  expect([splitter.found, splitter.waiting, splitter.rest()]).toEqual([['{}'], 5, '{"a"'])
})

it('a long value may come in very many pieces', () => {
  const splitter = new JsonSplitter()
  splitter.push(`{"a":"${'x'.repeat(3_000_000)}`)
  // If each of them cost a copy of all that is there, this would take an hour.
  for (let count = 0; count < 1_000_000; count++) splitter.push('x')
  expect(splitter.push('"}').map(({ length }) => length)).toEqual([4_000_008])
})
