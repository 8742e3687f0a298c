import { expect, it } from 'vitest'
import { bumpCommands, readBump } from './revision-bump.js'

it.each(['-1', '1e9', '', String(2 ** 52)])('rejects the --bump-revision value %j', (bumpRevision) => {
  expect(() => readBump({ bumpRevision }, true)).toThrow('--bump-revision must be')
})

it('appends nothing to the log of a custom state machine', () => {
  expect(bumpCommands({}, import.meta.dirname)).toEqual([])
  expect(() => bumpCommands({ bumpRevision: '5' }, import.meta.dirname)).toThrow('has no revisions')
})
