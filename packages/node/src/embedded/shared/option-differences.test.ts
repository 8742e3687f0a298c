import { expect, it } from 'vitest'
import { readStoreOptions } from '../store-options.js'
import { describeOptions, optionDifferences } from './option-differences.js'

const described = (options: object) => describeOptions(readStoreOptions({ dataDir: 'data', ...options }))

it('names only the options that differ from those of the process that runs the member', () => {
  const own = described({ maxTxnOperations: 200, quotaBackendBytes: 2 ** 30 })
  expect(optionDifferences(own, own)).toEqual([])
  expect(optionDifferences(own, described({ maxTxnOperations: 200 }))).toEqual(['quotaBackendBytes is not set there, and 1073741824 here'])
})
