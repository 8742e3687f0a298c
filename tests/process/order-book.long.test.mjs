// @ts-check
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import ts from 'typescript'
import { until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from './apps.mjs'

const IDS = ['a', 'b', 'c']
const eventually = (/** @type {string} */ what, /** @type {() => unknown} */ check) => until(check, { what, timeoutMs: 90_000 })

/** @param {import('node:test').TestContext} context */
async function orderBook(context) {
  const site = await appDirectory(context)
  for (const name of ['book', 'server']) {
    const source = readFileSync(join(root, `examples/order-book/${name}.ts`), 'utf8')
    site.write(`${name}.js`, ts.transpile(source, { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext }))
  }
  const portOf = (/** @type {string} */ id) => String(site.sparePorts[IDS.indexOf(id)])
  const running = new Map()
  const acknowledged = new Map()
  const release = { VERSION: '1' }
  /** @param {string} id @param {string} method @param {string} path @param {object} [body] @returns {Promise<any>} */
  async function request(id, method, path, body) {
    const json = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json', connection: 'close' } }
    const response = await fetch(`http://127.0.0.1:${portOf(id)}${path}`, { method, headers: { connection: 'close' }, ...json })
    if (!response.ok) throw new Error(await response.text())
    return response.json()
  }
  /** @param {string} id */
  async function place(id, n = acknowledged.size) {
    const order = await request(id, 'POST', '/orders', { side: n % 2 ? 'buy' : 'sell', price: 100 + (n % 7), quantity: 1 + (n % 5) })
    acknowledged.set(order.id, order)
    return order
  }
  return {
    site,
    release,
    portOf,
    request,
    place,
    start: (/** @type {string} */ id, JOIN = '1') => {
      running.set(id, site.start(['server.js'], { ID: id, PORT: portOf(id), MEMBERS: JSON.stringify(site.members), JOIN, ...release }))
      return running.get(id).prints(/Server listening/)
    },
    stop: (/** @type {string} */ id, signal = 'SIGKILL') => running.get(id).child.kill(signal) && running.get(id).exited,
    /** Places orders on all instances during `step`, and then compares them. @param {() => Promise<unknown>} step */
    async underLoad(step) {
      const done = new AbortController()
      const load = IDS.map(async (id) => {
        while (!done.signal.aborted) await Promise.allSettled([place(id), sleep(20)])
      })
      await step().finally(() => done.abort())
      await Promise.all(load)
      for (const id of IDS) await place(id)
      const [orders, ...others] = await Promise.all(IDS.map((id) => request(id, 'GET', '/orders')))
      for (const other of others) assert.deepEqual(other, orders)
      const byId = new Map(orders.map((/** @type {any} */ order) => [order.id, order]))
      for (const [id, order] of acknowledged)
        assert.deepEqual(byId.get(id), { ...order, remaining: Math.min(order.remaining, byId.get(id)?.remaining) })
    },
  }
}

test('the order book keeps every acknowledged order through a deploy, kill -9, a lost volume and a restore', {
  timeout: 300_000,
}, async (context) => {
  const { site, release, portOf, request, place, start, stop, underLoad } = await orderBook(context)
  const erase = (/** @type {string} */ id) => rmSync(join(site.directory, 'data', id), { recursive: true })
  await Promise.all(IDS.map((id) => start(id, '0')))

  const events = await fetch(`http://127.0.0.1:${portOf('c')}/top`)
  const first = await place('a')
  let pushed = ''
  for await (const chunk of events.body ?? []) if ((pushed += Buffer.from(chunk).toString()).includes(first.id)) break
  assert.ok(pushed.includes(first.id))
  await request('b', 'DELETE', `/orders/${first.id}`)
  for (const id of IDS) await assert.rejects(request(id, 'DELETE', `/orders/${first.id}`), /409.*is not open/)

  site.write('book.js', readFileSync(join(site.directory, 'book.js'), 'utf8').replace('FEE_PER_UNIT = 1', 'FEE_PER_UNIT = 3'))
  release.VERSION = '2'
  await underLoad(async () => {
    for (const id of IDS) {
      await stop(id, id === 'b' ? 'SIGKILL' : 'SIGTERM')
      await start(id)
    }
  })
  assert.deepEqual([first.fee, (await place('b', 0)).fee], [1, 3])

  await underLoad(async () => {
    await place('a')
    await Promise.all(IDS.map((id) => stop(id)))
    await Promise.all(IDS.map((id) => start(id)))
  })

  await underLoad(async () => {
    await stop('c')
    erase('c')
    await eventually('the replacement', () => request('a', 'PUT', '/admin/replace/c').catch(() => undefined))
    await start('c')
  })

  const { path } = await request('b', 'PUT', '/admin/backup')
  await Promise.all(IDS.map((id) => stop(id)))
  IDS.forEach(erase)
  const restore = site.start([join(root, 'packages/balsa/bin/balsactl.js'), 'snapshot', 'restore', path, '--data-dir', 'data/a'])
  assert.equal(await restore.exited, 0, restore.output())
  await underLoad(() => Promise.all(IDS.map((id) => start(id))))
  for (const { output } of site.apps) assert.doesNotMatch(output(), /diverged/)
})
