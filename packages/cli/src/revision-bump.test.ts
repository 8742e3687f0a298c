import { expect, it } from 'vitest'
import { bumpCommands, readBump, restoreBump } from './revision-bump.js'

it.each(['-1', '1e9', '', String(2 ** 52)])('rejects the --bump-revision value %j', (bumpRevision) => {
  expect(() => readBump({ bumpRevision }, true)).toThrow('--bump-revision must be')
})

it('appends nothing to the log of a custom state machine', () => {
  expect(bumpCommands({}, import.meta.dirname)).toEqual([])
  expect(() => bumpCommands({ bumpRevision: '5' }, import.meta.dirname)).toThrow('has no revisions')
})

it('gives several members a jump that depends on no clock', () => {
  const bump = restoreBump(readBump({}, true), { revision: 5, members: 3 })
  expect(bump).toEqual({ bumpRevision: 0, markCompacted: true, awaitsClockRevision: true, isFixed: false })
})

it.each([1, 3])('says that the jump of %i members is fixed if the backup is ahead of the clock', (members) => {
  expect(restoreBump(readBump({}, true), { revision: 2 ** 50, members }).isFixed).toBe(true)
})
