// @ts-check
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { replicate } from 'balsa'
import { scratch } from '../process/deployment.mjs'
import { HOST, pickPort } from '../support/ports.mjs'
import { releasedBuild } from './released-build.mjs'

for (const order of ['together', 'in turn']) {
  test(`members that 0.3.0 has closed ${order} serve stale reads and backups alone`, { timeout: 120_000 }, async (t) => {
    /** @type {typeof replicate} */
    const old = (await import(pathToFileURL(releasedBuild('0.3.0').index).href)).replicate
    const root = scratch(t)
    const members = { a: `${HOST}:${await pickPort()}`, b: `${HOST}:${await pickPort()}`, c: `${HOST}:${await pickPort()}` }
    const commands = { add: (/** @type {{ n: number }} */ state) => ++state.n }
    const options = Object.keys(members).map((id) => ({ id, members, dataDir: join(root, id), initial: { n: 0 }, commands }))
    const apps = await Promise.all(options.map((each) => old(each)))
    for (const app of apps) await app.commands.add()
    for (const app of apps) await app.read(({ n }) => n)
    if (order === 'together') await Promise.all(apps.map((app) => app.close()))
    else for (const app of apps) await app.close()
    for (const each of options) {
      const app = await replicate(each)
      try {
        assert.equal(await app.read(({ n }) => n, { consistency: 'stale' }), 3)
        await app.backup(join(root, 'backup'), { stale: true })
      } finally {
        await app.close()
      }
    }
  })
}
