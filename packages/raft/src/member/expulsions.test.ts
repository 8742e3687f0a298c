import { expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import { Expulsions } from './expulsions.js'

const [b, c, learner, unmet] = [asMemberId(2), asMemberId(3), asMemberId(4), asMemberId(5)]
const [MET, OTHER] = [10, 11]
const members = [asMemberId(1), b, c, learner].map((id) => ({
  id,
  name: '',
  address: '',
  clientAddress: '',
  role: id === learner ? 'learner' : 'voter',
}))
const create = () => new Expulsions({ known: (id) => (id === unmet ? null : MET) }, () => ({ members }))

it.each([
  ['the directory that it has met', { peer: b, incarnation: MET }],
  ['a peer that it has never met', { peer: unmet, incarnation: OTHER }],
  ['a release that does not state its directory', { peer: b }],
])('a member believes %s', (_, refusal) => {
  expect(create().stops(refusal)).toBe(true)
})

it('members of another cluster stop a member only if they leave it no majority', () => {
  const expulsions = create()
  for (const peer of [c, c, learner]) expect(expulsions.stops({ peer, incarnation: OTHER })).toBe(false)
  expect(expulsions.stops({ peer: b, incarnation: OTHER })).toBe(true)
})

it('a peer that has returned no longer counts', () => {
  const expulsions = create()
  expulsions.stops({ peer: c, incarnation: OTHER })
  expulsions.onConnected(c)
  expect(expulsions.stops({ peer: b, incarnation: OTHER })).toBe(false)
})
