// @ts-check
/** What happens to the tutorial's shop, in order. Each step starts and ends with a healthy shop, which is audited in between. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { codeOf } from '../../docs/blocks.mjs'
import { eventually } from './shop.mjs'

/** @typedef {import('./shop.mjs').Shop} Shop */

const RELEASE = codeOf('docs/tutorial.md#a-release', 'sh')
/** Longer than the ten seconds for which a member must be silent before one at another address can replace it. */
const SILENCE_MS = 15_000

/** @param {Shop} shop */
async function release({ shell, containers }) {
  const before = await containers('')
  await shell.run(`echo '// release 2' >> server.mjs\n${RELEASE}`)
  const kept = (await containers('')).filter((id) => before.includes(id))
  assert.deepEqual(kept, [])
}

/** @param {Shop} shop */
async function loseVolume(shop) {
  await shop.loseVolumes(['c'])
  await shop.sells(['a', 'b', 'web'])
  const others = await shop.containers('a b')
  assert.notEqual((await shop.shell.attempt(`export BALSA_PREVIOUS_SECRET=$BALSA_SECRET\n${RELEASE}`)).code, 0)
  assert.deepEqual(await shop.containers('a b'), others)
  await shop.shell.run('docker compose up --wait c')
  assert.doesNotMatch(await shop.shell.run('docker compose logs c'), /IDENTITY_MISMATCH/)
}

/** @param {Shop} shop */
async function missVolume(shop) {
  const [members, others] = [await shop.members(), await shop.containers('b c')]
  const { code } = await shop.shell.attempt(`sed -i.good 's|:/app/data|:/data|' compose.yaml\n${RELEASE}`)
  assert.notEqual(code, 0)
  await shop.logs('a', /not on a volume/)
  assert.deepEqual(await shop.containers('b c'), others)
  await shop.sells(['b', 'c', 'web'])
  await shop.shell.run('mv compose.yaml.good compose.yaml; docker compose up --wait a')
  assert.deepEqual(await shop.members(), members)
}

/** @param {Shop} shop */
async function missMembers({ shell }) {
  const { code, err } = await shell.attempt('docker compose run --rm -e MEMBERS= -e REQUIRE_VOLUME=false web timeout 60 node server.mjs')
  assert.equal(code, 1)
  assert.match(err, /members is missing/)
}

/** Staging has production's secret and names, and lists production's address for `b`. @param {Shop} shop */
async function listWrongAddress(shop) {
  const members = await shop.members()
  const instances = {
    'staging-c': '-e ID=c -e CLUSTER_TOKEN=staging',
    'tokenless-c': '-e ID=c -e CLUSTER_TOKEN=',
    'staging-web': '-e CLUSTER_TOKEN=staging',
  }
  for (const [name, variables] of Object.entries(instances)) {
    const list = JSON.stringify({ a: 'staging-a:7000', b: 'b:7000', c: `${name.replace('web', 'c')}:7000` })
    await shop.shell.run(`docker compose run --detach --name ${name} -e MEMBERS='${list}' -e REQUIRE_VOLUME=false ${variables} web`)
  }
  const logOf = (/** @type {string} */ name) => shop.shell.run(`docker logs ${name} 2>&1`)
  await eventually('the error of staging-c', async () => /another token/.test(await logOf('staging-c')))
  const waiting = ['tokenless-c', 'staging-web']
  for (const name of waiting) await eventually(`a warning of ${name}`, async () => /"level":40/.test(await logOf(name)))
  await shop.shell.run('docker compose stop c')
  await sleep(SILENCE_MS)
  for (const name of waiting) {
    assert.equal(await shop.shell.run(`docker inspect --format '{{.State.Status}}' ${name}`), 'running\n')
    assert.doesNotMatch(await logOf(name), /Server listening/)
  }
  await shop.shell.run(`docker rm --force ${Object.keys(instances).join(' ')}; docker compose up --wait c`)
  assert.deepEqual(await shop.members(), members)
}

/** @param {Shop} shop */
async function observe({ shell }) {
  const shown = await shell.run(codeOf('docs/tutorial.md#see-what-is-going-on', 'sh', 0))
  assert.match(shown, /\tleader/)
  assert.match(shown, /^mail\t/m)
  const served = shell.start(codeOf('docs/tutorial.md#see-what-is-going-on', 'sh', 1))
  await served.until(/http:\S+ /, 120_000)
  const [url] = /http:\S+/.exec(served.out) ?? []
  assert.match(await shell.run(`curl -fsS -H accept:text/html ${url}`), /<title>Balsa/)
  const { members } = JSON.parse(await shell.run(`curl -fsS ${url}console/cluster`))
  assert.deepEqual(members.map((/** @type {any} */ { name }) => name).sort(), ['a', 'b', 'c'])
  assert.equal(JSON.parse(await shell.run(`curl -fsS ${url}v3/kv/range -d '{"key":"${btoa('stock/tea')}"}'`)).count, '1')
}

/** Returns how many orders the backup must have. @param {Shop} shop */
async function backUp(shop) {
  const acknowledged = shop.orders.length
  await shop.shell.run(codeOf('docs/tutorial.md#back-up', 'sh'))
  return acknowledged
}

/** @param {Shop} shop @param {number} backedUp */
async function restore(shop, backedUp) {
  const [stop, ...rest] = codeOf('docs/tutorial.md#restore', 'sh').split('\n')
  await shop.shell.run(String(stop))
  shop.writeOff(backedUp)
  await shop.shell.run(rest.join('\n'))
}

/** @param {Shop} shop */
async function loseAllVolumes(shop) {
  const backedUp = await backUp(shop)
  await shop.loseVolumes(['a', 'b', 'c'])
  await shop.shell.run('docker compose up --detach')
  const acknowledged = shop.orders.length
  for (const id of ['a', 'b', 'c']) await shop.logs(id, /no running cluster to join/)
  assert.doesNotMatch(await shop.shell.run('docker compose logs a b c'), /Server listening/)
  assert.equal(shop.orders.length, acknowledged)
  await restore(shop, backedUp)
}

/** @param {Shop} shop */
async function undoDeletion(shop) {
  const backedUp = await backUp(shop)
  await shop.balsactl('del --prefix orders/')
  await restore(shop, backedUp)
}

/** @param {Shop} shop */
async function loseMajority(shop) {
  // An order that `a` acknowledges follows all earlier orders in its log.
  const reachedA = shop.orders.length
  await shop.shell.run(`curl -fsS -H content-type:application/json 127.0.0.1:3001/stock/cups -d '{"add":1}'`)
  await shop.loseVolumes(['b', 'c'])
  await shop.shell.run('docker compose up --detach')
  for (const id of ['b', 'c']) await shop.logs(id, /balsactl recover/)
  shop.writeOff(reachedA)
  const terminal = shop.shell.start(codeOf('docs/tutorial.md#recover-from-a-lost-majority', 'sh'))
  const question = /Type (\w+) to go on/
  await terminal.until(question, 300_000)
  terminal.type(`${question.exec(terminal.out)?.[1]}\n`)
  assert.equal(await terminal.ended, 0, terminal.out)
}

/** @type {readonly (readonly [what: string, step: (shop: Shop) => Promise<void>])[]} */
export const SHOP_STEPS = [
  ['a release replaces every container', release],
  ['a member replaces its lost volume, and no release starts meanwhile', loseVolume],
  ['a release that misses its volume stops at the first member', missVolume],
  ['an instance with a secret but no members fails', missMembers],
  ["one wrong address in staging's list replaces nobody, and reaches no data", listWrongAddress],
  ['balsactl and the console show the shop', observe],
  ['members that have all lost their volumes wait, and a restore brings the shop back', loseAllVolumes],
  ['a restore undoes a deletion', undoDeletion],
  ['a recovery keeps the orders that had reached the survivor', loseMajority],
]
