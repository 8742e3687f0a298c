// @ts-check
/** Tests this release with 0.2.0, whose directories do not record which entry point wrote them, and whose members answer no probes. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import * as current from 'balsa'
import { appDirectory } from '../process/apps.mjs'
import { releasedBuild } from './released-build.mjs'

const LIMIT = { timeout: 150_000 }
/** @type {typeof current} */
const released = await import(pathToFileURL(releasedBuild('0.2.0').index).href)

/**
 * @typedef {{ dataDir: string, id: string, members: Record<string, string> }} Place
 * @type {Record<string, (balsa: typeof current, place: Place) => Promise<{ add(): Promise<unknown>, close(): Promise<void> }>>}
 */
const PROGRAMS = {
  async openStore(balsa, place) {
    const store = await balsa.openStore({ ...place, worker: false, maxClusterVersion: 2 })
    return { add: () => store.increment('n'), close: () => store.close() }
  },
  async replicate(balsa, place) {
    const held = balsa === current ? { maxClusterVersion: 2 } : {}
    const counter = await balsa.replicate({ ...place, ...held, initial: { n: 0 }, commands: { add: (state) => ++state.n } })
    return { add: () => counter.commands.add(), close: () => counter.close() }
  },
  async Replica(balsa, place) {
    let count = 0
    /** @type {current.StateMachine} */
    const stateMachine = {
      apply: (batch) => batch.map(() => ++count),
      query: () => count,
      snapshot: () => assert.fail(),
      async restore() {},
    }
    const replica = await balsa.Replica.open({ ...place, stateMachine, exactlyOnce: true })
    return { add: async () => (await replica.propose(Uint8Array.of(1))).result, close: () => replica.close() }
  },
}

for (const [name, open] of Object.entries(PROGRAMS)) {
  test(`${name}: a 0.2.0 directory opens in this release and again in 0.2.0, but not in other entry points`, LIMIT, async (context) => {
    const { directory, members } = await appDirectory(context)
    const place = { dataDir: join(directory, 'a'), id: 'a', members: { a: members.a } }
    for (const [at, balsa] of [released, current, released].entries()) {
      const node = await open(balsa, place)
      const sum = await node.add()
      await node.close()
      assert.equal(sum, at + 1)
      const before = readdirSync(place.dataDir)
      for (const other of Object.values(PROGRAMS))
        if (other !== open) await assert.rejects(other(current, place), { code: 'DATA_DIRECTORY' })
      assert.deepEqual(readdirSync(place.dataDir), before)
    }
  })

  test(`${name} bootstraps a cluster together with 0.2.0`, LIMIT, async (context) => {
    const { directory, members } = await appDirectory(context)
    const placeOf = (/** @type {string} */ id) => ({ dataDir: join(directory, id), id, members: { a: members.a, b: members.b } })
    const [a, b] = await Promise.all([open(released, placeOf('a')), open(current, placeOf('b'))])
    try {
      assert.deepEqual([await a.add(), await b.add()], [1, 2])
    } finally {
      await Promise.all([a.close(), b.close()])
    }
  })
}
