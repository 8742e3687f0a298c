// @ts-check
/** Runs examples/fastify as three processes, and checks that no update is lost through kill -9, SIGSTOP and a rolling restart. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import ts from 'typescript'
import { sleep, until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from './apps.mjs'

const IDS = ['a', 'b', 'c']

test('the Fastify example loses and duplicates nothing', { timeout: 300_000 }, async (context) => {
  const { members, sparePorts, apps, write, start } = await appDirectory(context)
  for (const name of ['app', 'server']) {
    const source = readFileSync(join(root, `examples/fastify/${name}.ts`), 'utf8')
    write(`${name}.js`, ts.transpile(source, { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext }))
  }
  const portOf = (/** @type {string} */ id) => sparePorts[IDS.indexOf(id)]
  /** @type {Map<string, (typeof apps)[number]>} */
  const running = new Map()
  const appOf = (/** @type {string} */ id) => running.get(id) ?? assert.fail(`no instance ${id}`)
  /** The instances that a load balancer would use. @type {Set<string>} */
  const serving = new Set()
  const launch = async (/** @type {string} */ id) => {
    const env = { ID: id, PORT: String(portOf(id)), MEMBERS: JSON.stringify(members), REPORT_PERIOD_MS: '200', JOB_TTL_MS: '2000' }
    running.set(id, start(['server.js'], env))
    await appOf(id).prints(/Server listening/)
    serving.add(id)
  }
  /** @param {string} id @param {string} path @param {object} [patch] @returns {Promise<{ status: number, body: any }>} */
  const call = async (id, path, patch) => {
    const headers = { 'content-type': 'application/json', connection: 'close' }
    const response = await fetch(`http://127.0.0.1:${portOf(id)}${path}`, {
      headers,
      ...(patch && { method: 'PATCH', body: JSON.stringify(patch) }),
    })
    return { status: response.status, body: await response.json() }
  }
  const eventually = (/** @type {string} */ what, /** @type {() => any} */ probe) =>
    until(async () => (await probe()) || undefined, { what, timeoutMs: 60_000, intervalMs: 100 })
  const other = (/** @type {string} */ id) => (id === 'a' ? 'b' : 'a')
  await Promise.all(IDS.map(launch))

  await Promise.all([call('a', '/settings', { requestsPerMinute: 5 }), call('b', '/settings', { greeting: 'Hi' })])
  const burst = await Promise.all([...IDS, ...IDS, ...IDS].map((id) => call(id, '/hello/ann')))
  assert.equal(burst.filter(({ status }) => status === 429).length, 4)
  const numbers = burst.filter(({ status }) => status === 200).map(({ body }) => body.number)
  assert.equal(numbers.length, 5)

  let unanswered = 0
  const load = new AbortController()
  context.after(() => load.abort())
  const loops = IDS.map(async (id) => {
    for (let user = 0; !load.signal.aborted; await sleep(30)) {
      if (!serving.has(id)) continue
      const response = await call(id, `/hello/${id}${user++}`).catch(() => null)
      if (response?.status === 200) numbers.push(response.body.number)
      else if (response?.body.outcome !== 'not-applied') unanswered++
    }
  })
  /** Waits until requests succeed and the job runs without that instance. @param {string} absent */
  const progressWithout = async (absent) => {
    const [count, sinceMs] = [numbers.length, Date.now()]
    await eventually(`progress without ${absent}`, async () => {
      const { body } = await call(other(absent), '/report')
      return numbers.length > count + 5 && body?.periodStartMs > sinceMs && body.instance !== absent
    })
  }
  const raftLeader = () => eventually('a leader', async () => (await call('a', '/ready')).body.leader)
  const jobHolder = () => eventually('a report', async () => (await call('a', '/report')).body?.instance)
  /** @param {string} id @param {NodeJS.Signals} signal */
  const restart = async (id, signal) => {
    serving.delete(id)
    appOf(id).child.kill(signal)
    assert.equal(await appOf(id).exited, signal === 'SIGTERM' ? 0 : null, appOf(id).output().slice(-2000))
    await progressWithout(id)
    await launch(id)
  }

  await restart(await raftLeader(), 'SIGKILL')
  for (const victim of [jobHolder, raftLeader]) {
    const id = await victim()
    appOf(id).child.kill('SIGSTOP')
    await progressWithout(id)
    appOf(id).child.kill('SIGCONT')
    await eventually(`${id} to serve again`, async () => (await call(id, '/settings')).status === 200)
  }
  for (const id of IDS) await restart(id, 'SIGTERM')
  load.abort()
  await Promise.all(loops)

  // A lost increment would return a number twice. A duplicated increment would make the total exceed the number of requests.
  numbers.push((await call('c', '/hello/last')).body.number)
  assert.equal(new Set(numbers).size, numbers.length)
  assert.equal(numbers.at(-1), Math.max(...numbers))
  assert.ok(numbers.at(-1) <= numbers.length + unanswered, `${numbers.at(-1)} counted, ${numbers.length} + ${unanswered} sent`)
  for (const id of IDS) assert.deepEqual((await call(id, '/settings')).body, { greeting: 'Hi', requestsPerMinute: 5 })
  const periods = apps.flatMap(({ output }) => output().match(/"periodStartMs":\d+/g) ?? [])
  assert.ok(periods.length >= 6)
  assert.equal(new Set(periods).size, periods.length, 'no period was reported twice')
  context.diagnostic(`${numbers.length} requests answered, ${unanswered} unanswered, ${periods.length} reports`)
})
