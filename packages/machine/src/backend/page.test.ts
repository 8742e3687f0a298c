import { describe, expect, it } from 'vitest'
import { Page } from './page.js'

const entries = [0, 3, 2, 99, 0].map((bytes, at) => ({ key: String(at), value: new Uint8Array(bytes) }))

describe('Page', () => {
  it.each([
    { limit: 9, maxBytes: undefined, taken: 5, isFull: false },
    { limit: 5, maxBytes: undefined, taken: 5, isFull: true },
    { limit: 2, maxBytes: 9, taken: 2, isFull: true },
    { limit: 9, maxBytes: 8, taken: 3, isFull: true },
    { limit: 9, maxBytes: 9, taken: 4, isFull: true },
    { limit: 9, maxBytes: 110, taken: 5, isFull: false },
  ])('takes $taken entries with a limit of $limit entries and $maxBytes bytes', ({ limit, maxBytes, taken, isFull }) => {
    const page = new Page(limit, maxBytes).addAll(entries)
    expect([page.entries, page.isFull]).toEqual([entries.slice(0, taken), isFull])
  })
})
