import { expect, it, vi } from 'vitest'
import { MemberNames } from './member-names.js'
import { asMemberId } from './types.js'

const ID = '00000000000a'
const names = new MemberNames([{ id: asMemberId(10), name: 'web' }])

it('names a known id once, and leaves paths, quoted text and other ids alone', () => {
  const named = names.inText(`member ${ID}: down`)
  expect(named).toBe(`member web (${ID}): down`)
  for (const text of [named, `/data/owner-${ID}`, `key "${ID}"`, 'cluster 00000000000b']) expect(names.inText(text)).toBe(text)
})

it('keeps the id fields of a log line, and adds names beside them', () => {
  const warn = vi.fn()
  names.inLog({ debug: warn, info: warn, warn, error: warn }).warn({ peer: ID, memberId: ID, error: `not ${ID}`, term: 10 }, 'refused')
  const fields = { peer: ID, peerName: 'web', memberId: ID, memberName: 'web', error: `not web (${ID})`, term: 10 }
  expect(warn.mock.calls).toEqual([[fields, 'refused']])
})
