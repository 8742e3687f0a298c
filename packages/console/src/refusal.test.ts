import { expect, it } from 'vitest'
import { Refused } from './refusal.js'

it.each([
  [400, 'etcdserver: user name is empty', 'login'],
  [0, 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token', 'login'],
  [403, 'etcdserver: permission denied', 'permission'],
  [403, 'etcdserver: origin http://db1:2379 is not allowed (--cors)', 'other'],
])('the refusal %i "%s" has the reason "%s"', (status, text, reason) => {
  expect(new Refused(status, text).reason).toBe(reason)
})

it('turns a message that it does not know into a sentence, without the prefixes of gRPC and etcd', () => {
  expect(new Refused(0, 'rpc error: code = Internal desc = etcdserver: mvcc: something new').message).toBe('Something new.')
})

it('tells whether the request may have taken effect', () => {
  expect(new Refused(400, 'etcdserver: request is too large').isCertain).toBe(true)
  expect(new Refused(503, 'etcdserver: request timed out').isCertain).toBe(false)
})
