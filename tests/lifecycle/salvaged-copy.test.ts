/** Salvages a copy of a running single node, whose files are from different moments. */
import { cp, readdir, readFile, writeFile } from 'node:fs/promises'
import { openStore } from 'balsa'
import { expect, it } from 'vitest'
import { run as balsactl } from '../../packages/cli/src/cli.test-support.js'
import { nodeSite } from './sites.js'

const valueOf = (at: number) => `<value ${at}>`.padStart(4000)

/** The copy's tables have 300 keys and its log 400. The original has 450. */
async function copied() {
  const { path } = await nodeSite('openStore')
  const write = async (from: number, to: number) => {
    await using store = await openStore({ dataDir: path('node'), deadlineMs: 60_000 })
    await Promise.all(Array.from({ length: to - from }, (_, at) => store.put(`key/${from + at}`, valueOf(from + at))))
  }
  const copy = (name: string) => cp(path('node', name), path('copy', name), { recursive: true })
  await write(0, 300)
  await copy('tables')
  await write(300, 400)
  for (const name of await readdir(path('node'))) if (name !== 'tables') await copy(name)
  await write(400, 450)
  const salvage = async () => JSON.parse((await balsactl(['salvage', path('saved'), '--data-dir', path('copy'), '-o', 'json'])).out)
  const damage = async (at: number) => {
    for (const name of await readdir(path('copy/tables'))) {
      const file = path('copy/tables', name)
      await writeFile(file, (await readFile(file, 'latin1')).replaceAll(`<value ${at}>`, `<VALUE ${at}>`), 'latin1')
    }
  }
  return { path, copy, salvage, damage }
}

it('uses the intact checkpoint and the log if the manifest is newer than both, and says what is missing', async () => {
  const { path, copy, salvage } = await copied()
  await copy('tables/MANIFEST')
  expect(await salvage()).toMatchObject({ keys: 400, lostKeys: [], warnings: [expect.stringContaining('revision 401 are lost: 50 keys')] })
  await balsactl(['snapshot', 'restore', path('saved'), '--data-dir', path('restored')])
  await using store = await openStore({ dataDir: path('restored') })
  for (let at = 0; at < 400; at++) expect((await store.get(`key/${at}`))?.text()).toBe(valueOf(at))
})

it('uses an earlier checkpoint even if that is damaged too', async () => {
  const { copy, salvage, damage } = await copied()
  await copy('tables/MANIFEST')
  await damage(7)
  expect((await salvage()).keys).toBeGreaterThanOrEqual(399)
})

it('keeps the newest checkpoint if that loses less', async () => {
  const { copy, salvage, damage } = await copied()
  await copy('tables')
  await damage(350)
  expect(await salvage()).toMatchObject({ keys: 449, lostKeys: [{ from: { text: 'key/350' }, keys: 1 }] })
})
