import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testStore } from 'balsa'
import { buy, sendMails } from './shop.mjs'

test('sells the last item once, and retries its mail', async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  await store.increment('stock/tea')
  const orders = await Promise.all([1, 2].map((id) => buy(store, id, { item: 'tea', email: 'ann@example.com' })))
  assert.equal(orders.filter(Boolean).length, 1)

  let attempts = 0
  sendMails(store, () => {
    if (++attempts === 1) throw new Error('the mail server is down')
  })
  await store.advance(60_000)
  assert.equal(attempts, 2)
})
