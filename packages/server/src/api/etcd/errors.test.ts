import { BalsaError } from '@balsa/raft'
import { expect, it } from 'vitest'
import { etcdError, isPlainEtcdError, statusOfError } from './errors.js'

it('recognizes an etcd error by its name, unless it already names a limit', () => {
  const errors = [
    new BalsaError('TOO_LARGE', 'any text'),
    etcdError('requestTooLarge'),
    etcdError('requestTooLarge', 'a limit'),
    etcdError('noSpace'),
  ]
  expect(errors.map((error) => isPlainEtcdError(statusOfError(error), 'requestTooLarge'))).toEqual([true, true, false, false])
})
