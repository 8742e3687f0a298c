import { expect, it } from 'vitest'
import { asMemberId, foundingConfiguration } from '../base/types.js'
import type { ReplicaStatus } from '../replica/replica.js'
import { findAbandoned } from './abandoned-replacements.js'

const [LEADER, FORMER, NEW] = [asMemberId(1), asMemberId(2), asMemberId(3)]
const NOW_MS = 100_000
const USUAL = { name: 'c', hasMet: true, newSilentMs: 10_000, formerSilentMs: 50, own: LEADER, leads: true, electionTimeoutMs: 250 }

it.each<[string, boolean, Partial<typeof USUAL>]>([
  ['is silent while the former member responds', true, {}],
  ['is silent while the former member leads', true, { own: FORMER, formerSilentMs: NOW_MS }],
  ['may be restarting', false, { newSilentMs: 9000 }],
  ['is silent like the former member', false, { formerSilentMs: 1000 }],
  ['has not started yet', false, { hasMet: false }],
  ['has another name', false, { name: 'd' }],
  ['is seen from a follower', false, { leads: false }],
  ['is as silent as the former member since a slow election', false, { formerSilentMs: 10_000, electionTimeoutMs: 5000 }],
])('a replacement that %s is abandoned: %s', (_name, isAbandoned, change) => {
  const { name, hasMet, newSilentMs, formerSilentMs, own, leads, electionTimeoutMs } = { ...USUAL, ...change }
  const members = ['a', 'c', name].map((each, at) => ({ id: asMemberId(at + 1), name: each, address: '', clientAddress: '' }))
  const configuration = { ...foundingConfiguration(members), joining: [{ id: NEW, replaces: FORMER }] }
  const peers = [
    { id: FORMER, lastContactMs: NOW_MS - formerSilentMs },
    { id: NEW, lastContactMs: NOW_MS - newSilentMs },
  ] as ReplicaStatus['peers'][number][]
  const found = findAbandoned({ id: own, configuration, peers: leads ? peers : [] }, NOW_MS, { electionTimeoutMs, hasMet: () => hasMet })
  expect(found).toBe(isAbandoned ? NEW : undefined)
})
