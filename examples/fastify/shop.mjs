/** Takes one item from the stock. Resolves to the order, or to undefined if the item is sold out. */
export async function buy(store, id, { item, email }) {
  const [, order] = await store.json().updateMany([`stock/${item}`, `orders/${id}`], ([stock = 0, existing], transaction) => {
    if (existing !== undefined || stock < 1) return undefined
    transaction.add(store.queue('mail').adding({ id, email }))
    return [stock - 1, { item, email }]
  })
  return order
}

/** Starts a worker that sends each order's mail and records that. */
export function sendMails(store, send) {
  const handler = async ({ id, data, commit }) => {
    await send({ to: data.email, subject: `Order ${data.id}`, idempotencyKey: id })
    await commit([{ type: 'put', key: `mailed/${data.id}`, value: 'true' }])
  }
  return store.queue('mail').work(handler, { concurrency: 8, ttlMs: 10_000 })
}
