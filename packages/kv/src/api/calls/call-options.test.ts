import { describe, expect, it } from 'vitest'
import { checkCall, checkOperation, checkTransaction } from './call-options.js'

describe('call options', () => {
  it('rejects unknown option names and values of the wrong type', () => {
    expect(() => checkCall('put', { lease: 1n, ifAbsent: true, deadlineMs: 5 })).not.toThrow()
    expect(() => checkCall('put', { ifAbsnet: true })).toThrow('put: unknown option ifAbsnet: did you mean ifAbsent?')
    expect(() => checkCall('get', { ifAbsent: true })).toThrow('get: unknown option ifAbsent')
    expect(() => checkCall('grantLease', { id: 1 })).toThrow('id must be of type bigint, not number')
  })

  it('checks the options of a transaction and of each operation', () => {
    expect(() => checkTransaction({ succes: [] } as object)).toThrow('did you mean success?')
    expect(() => checkOperation({ type: 'append', key: 'a', value: '', previous: true } as never)).toThrow('append in a transaction')
    expect(() => checkOperation({ type: 'constructor' } as never)).not.toThrow()
  })
})
