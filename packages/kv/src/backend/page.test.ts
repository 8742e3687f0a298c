import { describe, expect, it } from 'vitest'
import { Page } from './page.js'

const entries = [0, 4, 4, 100, 0].map((bytes, at) => ({ key: String(at), value: new Uint8Array(bytes) }))

describe('a page', () => {
  it.each([
    { limit: 9, mostBytes: undefined, taken: 5, isFull: false },
    { limit: 5, mostBytes: undefined, taken: 5, isFull: true },
    { limit: 2, mostBytes: 9, taken: 2, isFull: true },
    { limit: 9, mostBytes: 8, taken: 3, isFull: true },
    { limit: 9, mostBytes: 9, taken: 4, isFull: true },
    { limit: 9, mostBytes: 109, taken: 5, isFull: false },
  ])('of $limit entries and $mostBytes bytes takes $taken', ({ limit, mostBytes, taken, isFull }) => {
    const page = new Page(limit, mostBytes).addAll(entries)
    expect([page.entries, page.isFull]).toEqual([entries.slice(0, taken), isFull])
  })
})
