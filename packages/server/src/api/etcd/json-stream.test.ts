import { expect, it } from 'vitest'
import { JsonSplitter } from './json-stream.js'

const VALUES = ['{"a":{"b":"}"}}', '{"quote":"\\"}","backslash":"\\\\"}', '{}']

function split(text: string, chunkLength: number): JsonSplitter & { readonly found: string[] } {
  const splitter = Object.assign(new JsonSplitter(), { found: [] as string[] })
  for (let at = 0; at < text.length; at += chunkLength) splitter.found.push(...splitter.push(text.slice(at, at + chunkLength)))
  return splitter
}

it('splits a text into the same JSON values at every chunk size', () => {
  const text = VALUES.join('\n')
  for (let length = 1; length <= text.length; length++) {
    const { found } = split(text, length)
    expect(found.map((value) => value.trim())).toEqual(VALUES)
  }
})

it('retains an incomplete value', () => {
  const splitter = split('{} {"a"', 2)
  expect([splitter.found, splitter.waiting, splitter.rest()]).toEqual([['{}'], 5, '{"a"'])
})

it('accepts a large value in a million chunks', () => {
  const splitter = new JsonSplitter()
  splitter.push(`{"a":"${'x'.repeat(3_000_000)}`)
  // This would take an hour if each chunk copied the accumulated text.
  for (let count = 0; count < 1_000_000; count++) splitter.push('x')
  expect(splitter.push('"}').map(({ length }) => length)).toEqual([4_000_008])
})
