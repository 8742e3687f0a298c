// @ts-check
import { codeOf } from '../../docs/blocks.mjs'
import { pickPort } from '../../support/ports.mjs'
import { equal } from '../checks.mjs'
import { firstResponse, request } from './project.mjs'

const IDS = ['a', 'b', 'c']
const LIMIT = 100
const SECRETS = { BALSA_SECRET: 'b'.repeat(32), SESSION_SECRET: 's'.repeat(32) }

/** @param {import('./project.mjs').Project} project */
export async function express(project) {
  await project.install('express@5.3.0', 'express-session@1.19.0', 'express-rate-limit@8.7.6')
  await project.writeRecipe(codeOf('docs/recipes/express.md#three-instances', 'js'))
  const ports = await Promise.all(IDS.map(() => pickPort()))
  const start = (/** @type {number} */ at) => project.start(['app.mjs'], { ...SECRETS, ID: IDS[at] ?? '', PORT: String(ports[at]) })
  const instances = IDS.map((_, at) => start(at))
  const allListen = () => Promise.all(ports.map((port) => firstResponse(port, '/ready')))
  /** @type {string[]} */
  const cart = []
  let [cookie, sent] = ['', 0]
  /** @param {number} at @param {string} path */
  const send = async (at, path, method = 'GET') => {
    sent += 1
    const { status, headers, text } = await request(ports[at % IDS.length], path, { method, cookie })
    cookie ||= headers.get('set-cookie')?.split(';')[0] ?? ''
    return status === 200 ? JSON.parse(text) : status
  }
  const add = async (/** @type {number} */ at) => {
    cart.push(`item${sent}`)
    equal(await send(at, `/cart/item${sent}`, 'POST'), cart)
  }

  await project.check('three instances share a session', async () => {
    await allListen()
    for (const at of IDS.keys()) await add(at)
  })
  await project.check('the other two fail no request while the leader is killed, and it catches up', async () => {
    const leader = IDS.indexOf(JSON.parse((await request(ports[0], '/ready')).text).leader)
    equal(leader >= 0, true)
    const inFlight = Array.from({ length: 30 }, (_, at) => send(leader + 1 + (at % 2), '/cart'))
    await Promise.race(inFlight)
    await instances[leader]?.end('SIGKILL')
    for (const seen of await Promise.all(inFlight)) equal(seen, cart)
    for (const at of [1, 2]) await add(leader + at)
    instances[leader] = start(leader)
    await allListen()
    await add(leader)
  })
  await project.check('the session survives a kill of all instances, until the logout', async () => {
    await Promise.all(instances.map((instance) => instance.end('SIGKILL')))
    for (const at of IDS.keys()) instances[at] = start(at)
    await allListen()
    equal(await send(0, '/cart'), cart)
    await send(1, '/logout', 'POST')
    equal(await send(2, '/cart'), [])
  })
  await project.check(`the rate limit admits exactly ${LIMIT} requests in all`, async () => {
    const before = sent
    const results = await Promise.all(Array.from({ length: LIMIT }, (_, at) => send(at, '/cart')))
    equal([results.filter(Array.isArray).length, results.filter((result) => result === 429).length], [LIMIT - before, before])
  })
  equal(await Promise.all(instances.map((instance) => instance.end('SIGTERM'))), [0, 0, 0])
}
