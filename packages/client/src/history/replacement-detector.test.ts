import { ManualClock } from '@balsa/raft'
import { expect, test } from 'vitest'
import { foreignEndpoint } from './history-gate.js'
import { ReplacementDetector } from './replacement-detector.js'

test.each([
  { name: 'all endpoints are foreign', foreign: 'abc', alive: '', expected: [1000] },
  { name: 'a former member is foreign and the others are down', foreign: 'a', alive: '', expected: [5000] },
  { name: 'a majority is foreign and the rest is down', foreign: 'bc', alive: '', expected: [5000] },
  { name: 'a former member is foreign and the cluster is up', foreign: 'a', alive: 'c', expected: [] },
  { name: 'a stray is foreign and the cluster is down', foreign: 'b', alive: '', expected: [] },
])('decides whether the cluster was replaced if $name (times of replacement: $expected)', async ({ foreign, alive, expected }) => {
  const clock = new ManualClock()
  const replacedAt: number[] = []
  const detector = new ReplacementDetector({
    clock,
    endpoints: () => ['a', 'b', 'c'],
    probe: (endpoint) => (alive.includes(endpoint) && clock.now() < 10_000 ? Promise.resolve() : Promise.reject(new Error('down'))),
    onReplaced: () => replacedAt.push(clock.now()),
  })
  detector.verified('a')
  // The cluster is down in the second iteration. An endpoint already known to be misdirected must not then count as a replacement.
  for (let time = 0; time < 2; time++) {
    for (const endpoint of foreign) detector.foreign(endpoint, foreignEndpoint(endpoint))
    await clock.advanceAsync(10_000)
  }
  expect(replacedAt).toEqual(expected)
})
