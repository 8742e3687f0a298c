// @ts-check
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import * as current from 'balsa'
import { appDirectory } from '../process/apps.mjs'
import { releasedBuild, releasesSince } from './released-build.mjs'

/** @type {typeof current} */
const released = await import(pathToFileURL(releasedBuild('0.4.0').index).href)

test('a client with the secret is told that a 0.4.0 member is too old, and works through a new one', {
  timeout: 60_000,
}, async (context) => {
  const { directory, members } = await appDirectory(context)
  const secret = 's'.repeat(32)
  const open = (/** @type {typeof current} */ balsa, /** @type {string} */ id) =>
    balsa.openStore({ dataDir: join(directory, id), id, members, secret })
  const stores = await Promise.all([
    open(released, 'a'),
    open(released, 'b'),
    open(current, 'c'),
    current.openStore({ members, secret, clientIfUnlisted: true }),
  ])
  const [old, , , client] = stores
  try {
    await assert.rejects(current.connect({ members: { a: members.a }, secret, deadlineMs: 1000 }), /a store older than 0\.5\.0/)
    await client.transferLeadership('a')
    assert.equal(await client.increment('n'), 1)
    assert.equal(await old.increment('n'), 2)
  } finally {
    for (const store of stores.reverse()) await store.close()
  }
})

test('windows, channels and the time left work through a 0.5.0 member', { timeout: 60_000 }, async (context) => {
  /** @type {typeof current} */
  const previous = await import(pathToFileURL(releasedBuild('0.5.0').index).href)
  const { directory, members: all } = await appDirectory(context)
  const [members, secret] = [{ a: all.a }, 's'.repeat(32)]
  const member = await previous.openStore({ dataDir: join(directory, 'a'), id: 'a', members, secret })
  const client = await current.connect({ members, secret })
  try {
    await member.put('n', '4')
    const { value, remainingMs } = await client.increment('n', 1, { windowMs: 3_600_000 })
    assert.deepEqual([value, remainingMs], [5, 3_600_000])
    assert.ok(Number((await client.getWithTtl('n'))?.remainingMs) <= remainingMs)
    const messages = await client.channel('c').subscribe()
    await client.channel('c').publish('hello')
    assert.equal((await messages.next()).value, 'hello')
  } finally {
    await client.close()
    await member.close()
  }
})

for (const release of releasesSince('0.6.0')) {
  for (const memberIsOld of [true, false]) {
    test(`a ${memberIsOld ? 'member' : 'client'} of ${release} shares channels and windows with this build`, async (context) => {
      /** @type {typeof current} */
      const previous = await import(pathToFileURL(releasedBuild(release).index).href)
      const { directory, members: all } = await appDirectory(context)
      const access = { members: { a: all.a }, secret: 's'.repeat(32), deadlineMs: 60_000 }
      const member = await (memberIsOld ? previous : current).openStore({ ...access, dataDir: join(directory, 'a'), id: 'a' })
      const client = await (memberIsOld ? current : previous).connect(access)
      try {
        const apps = [member.namespace('app/'), client.namespace('app/')]
        const subscriptions = await Promise.all(apps.map((app) => app.channel('c').subscribe({ signal: AbortSignal.timeout(60_000) })))
        for (const [at, app] of apps.entries()) {
          assert.equal((await app.increment('n', 1, { windowMs: 3_600_000 })).value, at + 1)
          await app.channel('c').publish({ at })
          for (const messages of subscriptions) assert.deepEqual((await messages.next()).value, { at })
        }
      } finally {
        await client.close()
        await member.close()
      }
    })
  }
}
