// @ts-check
/** A client with the cluster's secret and its member are of different releases. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import * as current from 'balsa'
import { appDirectory } from '../process/apps.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

for (const memberIsOld of [true, false]) {
  test(`a ${memberIsOld ? 'member' : 'client'} of ${PREVIOUS} shares channels and windows with this build`, async (context) => {
    /** @type {typeof current} */
    const previous = await import(pathToFileURL(releasedBuild().index).href)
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
      // A burst takes several of the commands with which each release sends many messages.
      const burst = Array.from({ length: 200 }, (_, at) => ({ at }))
      for (const app of apps) {
        await Promise.all(burst.map((message) => app.channel('c').publish(message)))
        for (const messages of subscriptions) for (const message of burst) assert.deepEqual((await messages.next()).value, message)
      }
    } finally {
      await client.close()
      await member.close()
    }
  })
}

test(`a subscriber gets each message of a shared put of ${PREVIOUS} once, also across a reconnect`, async (context) => {
  /** @type {typeof current} */
  const previous = await import(pathToFileURL(releasedBuild().index).href)
  const { directory, members: all } = await appDirectory(context)
  const access = { members: { a: all.a }, secret: 's'.repeat(32), deadlineMs: 60_000 }
  const open = () => previous.openStore({ ...access, dataDir: join(directory, 'a'), id: 'a' })
  let member = await open()
  const client = await current.connect(access)
  try {
    const messages = await client.channel('c').subscribe({ signal: AbortSignal.timeout(60_000) })
    let sent = 0
    /** The messages exceed the subscriber's window, so that it has received only some of them when the member stops. */
    const sendBursts = async () => {
      const before = await member.put('k', '')
      for (let round = 0; round < 10; round++) await Promise.all(Array.from({ length: 500 }, () => member.channel('c').publish(sent++)))
      const puts = (await member.put('k', '')).revision - before.revision
      assert.ok(puts < 1000, `${puts} puts for 5000 messages`)
    }
    await sendBursts()
    await member.close()
    member = await open()
    await sendBursts()
    await member.channel('c').publish(sent++)
    for (let at = 0; at < sent; at++) assert.equal((await messages.next()).value, at)
  } finally {
    await client.close()
    await member.close()
  }
})
