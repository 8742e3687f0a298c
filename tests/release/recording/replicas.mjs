/** Fixtures of `Replica.open` and `replicate`. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { until } from '../../support/local-cluster.mjs'
import { COUNTING_MIGRATION, seededShop, shop, SILENT, TILL_COMMANDS, using, VersionedVotes, Votes } from '../fixture-programs.mjs'
import { BASE_PORT } from './members.mjs'

const membersOf = (ids, port = BASE_PORT) => Object.fromEntries(ids.map((id, at) => [id, `127.0.0.1:${port + at}`]))
const IDS = ['a', 'b', 'c']
const SMALL_LOG = { maxLogBytes: 100_000, trailingEntries: 0 }
const PADDING = 'x'.repeat(50_000)
const hasSnapshot = (dataDir) => readdirSync(dataDir).some((name) => /^snap.*\.(snap|\w+)$/.test(name) && !name.endsWith('.tmp'))

/** A killed `Replica` with a snapshot and later entries, and a backup of its last state. */
export async function replica(old, stateMachine = new Votes()) {
  const options = { id: 'a', members: membersOf(['a']), dataDir: 'data', stateMachine, snapshots: SMALL_LOG }
  const opened = await old.balsa.Replica.open({ ...options, ...(old.isAtLeast('0.2.0') ? { exactlyOnce: true } : {}) })
  await until(() => opened.status().role === 'leader', { what: 'a leader' })
  await until(() => opened.propose(Buffer.from(`ada ${PADDING}`)).then(() => hasSnapshot('data')), { what: 'a snapshot' })
  for (let count = 0; count < 3; count++) await opened.propose(Buffer.from('bob'))
  if (old.isAtLeast('0.8.0')) await opened.backup('backup')
  return { ada: await opened.read('ada'), bob: await opened.read('bob') }
}

/** The same at `machineVersion` 2, so that its snapshot and its backup begin with a version mark. */
export const versioned = (old) => replica(old, new VersionedVotes())

/** Sells before and after a snapshot. */
async function trade(app, dataDir) {
  await app.commands.sell('ann')
  await until(() => app.commands.note(`${PADDING}${Math.random()}`).then(() => hasSnapshot(dataDir)), { what: 'a snapshot' })
  await app.commands.note('open')
  assert.equal(await app.commands.sell('bob'), 2)
}

/** A killed single node, and a backup of its last state. */
export async function single(old) {
  const place = old.isAtLeast('0.3.0') ? {} : { id: 'a', members: membersOf(['a']) }
  const app = await old.balsa.replicate({ ...shop(), ...place, dataDir: 'data', snapshots: SMALL_LOG })
  await trade(app, 'data')
  if (old.isAtLeast('0.3.0')) await app.backup('backup')
}

function openThree(old, optionsOf, folder = '.') {
  const common = { members: membersOf(IDS), ...(old.isAtLeast('0.12.0') && { version: 1 }) }
  return Promise.all(IDS.map((id) => old.balsa.replicate({ ...common, id, dataDir: `${folder}/${id}`, ...optionsOf(id) })))
}

/** Two killed members, and c, which was closed before the first command. */
export async function cluster(old) {
  const [a, , c] = await openThree(old, () => ({ ...shop(), snapshots: SMALL_LOG, timeoutMs: 60_000 }))
  await c.read(({ note }) => note)
  await c.close()
  await trade(a, 'a')
}

/** Two clusters with three sales. The members of one were closed together, and those of the other in turn. */
export async function closed(old) {
  for (const folder of ['together', 'in-turn']) {
    const apps = await openThree(old, shop, folder)
    for (const app of apps) await app.commands.sell('ann')
    for (const app of apps) await app.read(({ note }) => note)
    if (folder === 'together') await Promise.all(apps.map((app) => app.close()))
    else for (const app of apps) await app.close()
  }
}

/** Three killed members that ran every command themselves. One command gave c another state, and each has a snapshot of its own. */
export async function diverged(old) {
  const optionsOf = (id) => {
    const { initial, commands } = shop()
    const mark = (state) => void (state.mark = id === 'c' ? 'minority' : 'majority')
    return { initial, commands: { ...commands, mark }, snapshots: SMALL_LOG, timeoutMs: 60_000 }
  }
  const apps = await openThree(old, optionsOf)
  await apps[0].commands.mark()
  await until(() => apps[0].commands.note(PADDING).then(() => IDS.every(hasSnapshot)), { what: 'three snapshots' })
  assert.deepEqual(await Promise.all(apps.map((app) => app.read(({ mark }) => mark))), ['majority', 'majority', 'minority'])
}

/** A closed single node that has deleted keys of `initial` and run a migration. Returns its state. */
export async function migrated({ balsa }) {
  await using(balsa.replicate({ ...seededShop(1), dataDir: 'data' }), (app) => app.commands.sellOut())
  return using(balsa.replicate({ ...seededShop(2), dataDir: 'data', migrations: COUNTING_MIGRATION }), (app) => app.commands.get())
}

/** A closed single node with two sales. Its second program had a field `refunds`, which was not added. */
export async function withheld({ balsa }) {
  for (const stats of [{ views: 0 }, { refunds: 0 }]) {
    const options = { dataDir: 'data', logger: SILENT, initial: { stats: { sold: 0, ...stats }, price: 5 }, commands: TILL_COMMANDS }
    await using(balsa.replicate(options), (app) => app.commands.sell())
  }
}
