import { StorageEvent } from '@balsa/raft/internal'
import { expect, it, onTestFinished, vi } from 'vitest'
import { errorsAsWarnings, Opening, repairsAsWarnings } from './opening.js'

it('warns of a long wait, and again whenever its reason changes, but at most every two seconds', () => {
  const now = vi.spyOn(performance, 'now')
  onTestFinished(() => now.mockRestore())
  const warnings: string[] = []
  const context = { signal: new AbortController().signal, logger: undefined, warn: (message: string) => void warnings.push(message) }
  const opening = new Opening('openStore', context, Infinity)
  const reasons = {
    0: 'early',
    5000: 'no cluster',
    9000: 'no cluster',
    10_000: 'not added',
    10_500: 'passing',
    11_000: 'last',
    12_000: 'last',
  }
  for (const [atMs, reason] of Object.entries(reasons)) {
    now.mockReturnValue(Number(atMs))
    opening.check(reason)
  }
  expect(warnings).toEqual(['no cluster', 'not added', 'last'].map((reason) => `openStore is waiting: ${reason}`))
})

it.each([
  ['a single node', repairsAsWarnings, ['warn repair', 'warn touched-file', 'warn early-compaction']],
  ['a cluster member', errorsAsWarnings, [...Object.values(StorageEvent).map((event) => `error ${event} {}`), 'warn early-compaction']],
])('the default logger of %s chooses its warnings by their event, not their text', (_, create, expected) => {
  const warnings: string[] = []
  const logger = create((message) => void warnings.push(message))
  logger.warn({}, 'repair: this only looks like one')
  for (const event of Object.values(StorageEvent))
    for (const level of ['info', 'error', 'warn'] as const) logger[level]({ event }, `${level} ${event}`)
  expect(warnings).toEqual(expected)
})
