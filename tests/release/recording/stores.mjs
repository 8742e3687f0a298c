/** Fixtures of `openStore`. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { Keyv } from 'keyv'
import { listen, send } from '../../compat/redis/generated/http.mjs'
import { writeForSalvage } from '../../process/salvage-source.mjs'
import { until } from '../../support/local-cluster.mjs'
import { BRIEF_MS, contents, LASTING_MS, using } from '../fixture-programs.mjs'
import { adaptersOf, LIMITED_APPLICATIONS, requestOnce, SESSION_APPLICATIONS } from '../web-applications.mjs'
import { assertUnapplied, fill, UNAPPLIED } from './keys.mjs'

/** Writes entries through an adapter of their own, and through one that two namespaces share. */
async function addKeyvEntries(old, opened) {
  const { KeyvBalsa } = await import(new URL('keyv.js', `file://${old.index}`).href)
  const on = (adapter, namespace) => new Keyv({ store: adapter, namespace, throwOnErrors: true })
  await on(new KeyvBalsa(opened), 'own').set('ann', { age: 3 }, LASTING_MS)
  const users = new KeyvBalsa(opened)
  // Release 0.3.0 refuses to share an adapter.
  const cache = old.release === '0.3.0' ? new KeyvBalsa(opened) : users
  for (const keyv of [on(users, 'users'), on(cache, 'cache')]) await keyv.set('k', keyv.namespace)
}

/** Gives each framework a session with one item and three counted requests. Returns the cookies. */
async function addVisits(old, opened) {
  const cookies = {}
  for (const [library, create] of Object.entries(SESSION_APPLICATIONS)) {
    const { headers } = await requestOnce(create(adaptersOf(old), opened), '/add')
    cookies[library] = headers['set-cookie'][0].split(';')[0]
    const server = await listen(LIMITED_APPLICATIONS[library](adaptersOf(old), opened))
    for (let count = 0; count < 3; count++) await send(server, '/', {})
    await server.close()
  }
  return cookies
}

/** Leaves a dead, a running, a waiting and three delayed jobs, and a schedule. */
async function addJobs(opened) {
  const queue = opened.queue('q', { attempts: 1, keepDeadMs: LASTING_MS })
  await queue.add('dead')
  await queue.add('running', { group: 'g' })
  await new Promise((running) => {
    const handler = ({ data }) => (data === 'dead' ? Promise.reject(new Error('no')) : new Promise(() => running()))
    queue.work(handler, { ttlMs: BRIEF_MS, onError: () => undefined })
  })
  await queue.add('waiting', { group: 'g' })
  for (const key of [{ once: 'a', onceMs: LASTING_MS }, { once: 'b', onceMs: LASTING_MS }, { coalesce: 'c' }])
    await queue.add('reminder', { ...key, delayMs: LASTING_MS })
  opened.cron('tick', '0 0 29 2 *', { ttlMs: BRIEF_MS }, () => undefined)
  const isStored = async () => (await opened.get('_jobs/1/cron:tick/schedule')) !== null && (await queue.counts()).dead === 1
  await until(isStored, { what: 'the schedule and the dead job' })
}

/** An application's directory after a close, a backup of that state, and the directory after more work and a kill. */
export async function store(old) {
  const open = () => old.balsa.openStore({ dataDir: 'killed' })
  const before = await using(open(), async (opened) => {
    await fill(opened)
    const closed = await contents(opened)
    if (old.isAtLeast('0.2.0')) await opened.backup('backup')
    return { closed }
  })
  execFileSync('cp', ['-a', 'killed', 'closed'])

  const opened = await open()
  if (old.isAtLeast('0.2.0')) {
    await opened.put('lasting', 'v', { ttlMs: LASTING_MS })
    await opened.increment('counter', 41)
    await addKeyvEntries(old, opened)
  }
  const cookies = old.isAtLeast('0.6.0') ? await addVisits(old, opened) : null
  if (old.isAtLeast('0.4.0')) await addJobs(opened)
  await opened.lock('brief/lock', { ttlMs: BRIEF_MS })
  await opened.put('brief/leased', 'v', { lease: (await opened.grantLease(BRIEF_MS)).id })
  if (old.isAtLeast('0.2.0')) await opened.put('brief/expiring', 'v', { ttlMs: BRIEF_MS })
  await opened.put('last', UNAPPLIED)
  const killed = await contents(opened)
  assertUnapplied('killed')
  assert.notEqual(await opened.get('brief/leased'), null)
  return { ...before, killed, cookies }
}

/** A closed directory whose only log segment is small. */
export async function smallLog({ balsa }) {
  await using(balsa.openStore({ dataDir: 'data' }), async (opened) => {
    for (let at = 0; at < 45; at++) await opened.put('key', 'value')
  })
}

/** A directory whose log can no longer rebuild the state. */
export const compactedLog = ({ balsa }) => writeForSalvage('data', balsa.openStore)
