import { asMemberId } from '@balsa/raft'
import { expect, it } from 'vitest'
import { mayRename } from './rename.js'

it.each([
  [1, 'new', 'elsewhere:1', true],
  [3, 'new', '[0:0:0:0:0:0:0:1]:1', true],
  [3, 'new', '[::1]:2', false],
  [3, 'n2', '[::1]:1', false],
])('cluster of %i, new name %s, address %s: mayRename returns %s', (size, name, advertisePeer, expected) => {
  const members = [1, 2, 3].slice(0, size).map((id) => ({ id: asMemberId(id), name: `n${id}`, address: `[::1]:${id}`, clientAddress: '' }))
  expect(mayRename({ members }, { name, advertisePeer, memberId: asMemberId(1), members: [] })).toBe(expected)
  expect(mayRename({ members }, { name, advertisePeer, memberId: asMemberId(1), members })).toBe(false)
})
