import { BalsaError } from 'balsa'
import { buy } from './shop.mjs'

const TEXT = { type: 'string', minLength: 1, maxLength: 200 }
const COUNT = { type: 'integer', minimum: 1, maximum: 1_000_000 }
const withBody = (properties) => ({ schema: { body: { type: 'object', required: Object.keys(properties), properties } } })

export async function addRoutes(app, store) {
  // The mirror keeps the stock in this process, so listing it costs no request to the cluster.
  const stock = await store.namespace('stock/').json().mirror({ prefix: '' })
  app.get('/stock', async () => Object.fromEntries(stock.entries()))

  app.post('/stock/:item', withBody({ add: COUNT }), ({ params, body }) => store.increment(`stock/${params.item}`, body.add))

  app.put('/orders/:id', withBody({ item: TEXT, email: TEXT }), async ({ params, body }, reply) => {
    return (await buy(store, params.id, body)) ?? reply.code(409).send({ error: 'sold out' })
  })

  app.get('/orders/:id', async ({ params }, reply) => {
    const [order, mailed = false] = await store.json().getMany([`orders/${params.id}`, `mailed/${params.id}`])
    return order === undefined ? reply.code(404).send({ error: 'no such order' }) : { ...order, mailed }
  })

  app.get('/ready', async (_request, reply) => {
    const { ready, reason, leader } = await store.status()
    return reply.code(ready ? 200 : 503).send({ reason, leader })
  })

  app.setErrorHandler((error, request, reply) => {
    if (!(error instanceof BalsaError)) throw error
    request.log.warn(error)
    return reply.code(503).send({ error: error.code, outcome: error.outcome })
  })
}
