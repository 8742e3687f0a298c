import { expect, it } from 'vitest'
import { maxWaitForAllMs } from './peer-discovery.js'

it.each([
  [30_000, undefined, 20_000],
  [30_000, 1000, 20_000],
  [30_000, 5000, 10_000],
  [6000, 1000, 2000],
  [Infinity, 1000, Infinity],
])('the wait for peers leaves time for an election (open %d, election %s ms)', (openTimeoutMs, electionTimeoutMs, expected) =>
  expect(maxWaitForAllMs(openTimeoutMs, electionTimeoutMs)).toBe(expected),
)
