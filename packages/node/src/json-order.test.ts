import { expect, it, onTestFinished } from 'vitest'
import { testStore } from '../../balsa/src/index.js'

it('no later call overtakes a put whose view has an asynchronous parser', async () => {
  const store = await testStore()
  onTestFinished(() => store.close())
  const view = store.json<unknown>(async (value) => {
    await new Promise((resolve) => setImmediate(resolve))
    if (value === 'bad') throw new Error('refused')
    return value
  })
  const keys = ['view', 'store', 'other', 'update']
  await Promise.all([
    ...keys.map((key) => view.put(key, key === 'view' ? 'bad' : 1)),
    view.delete('view'),
    store.put('store', '2'),
    store.json().put('other', 3),
    store.json<number>().update('update', (value = 0) => value + 3),
  ])
  expect(await store.json().getMany(keys)).toEqual([undefined, 2, 3, 4])
  await expect(Promise.all([view.put('last', 1), store.close()])).resolves.toHaveLength(2)
})
