import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { adapterNamespace } from './adapter-store.js'
import { openStore } from './adapters.test-support.js'

it('hands calls to a promised store in call order, across adapters and before later direct calls', async () => {
  const opening = openStore()
  const [outer, inner] = [adapterNamespace('one', opening, 'a/'), adapterNamespace('two', opening, 'a/').namespace('b/')]
  const direct = opening.then((store) => store.put('a/b/key', '4'))
  const results = await Promise.all([inner.put('key', '1'), outer.put('b/key', '2'), inner.put('key', '3'), direct])
  const first = results[0].revision
  expect(results.map(({ revision }) => revision - first)).toEqual([0, 1, 2, 3])
  expect((await inner.get('key'))?.text()).toBe('4')
})

it('fails each call, and nothing else, if the store does not open', async () => {
  const failed = () => adapterNamespace('one', Promise.reject(new Error('no disk')), 'a/')
  const unused = failed()
  await expect(failed().get('key')).rejects.toThrow('no disk')
  await setImmediate()
  await expect(unused.channel('news').publish(1)).rejects.toThrow('no disk')
  await expect(adapterNamespace('one', Promise.resolve({} as never), 'a/').get('key')).rejects.toThrow('open store')
})
