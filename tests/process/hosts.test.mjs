/** Operates five hosts with three replicas behind a round-robin balancer, from the tarball and with `balsactl`, while clients write. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { HostFleet } from '../support/host-fleet.mjs'
import { Buyers } from './hosts/buyers.mjs'
import { loseThreeHosts, namesOf } from './hosts/lose-hosts.mjs'

const PROGRAM = 'tickets.mjs'
const TENANTS = ['acme', 'bolt', 'crux', 'dune', 'echo', '../Ünïon & Co']
const RESTORED = TENANTS.at(-1)
const NEXT = { version: 2 }

const hostNamed = async (fleet, name) => (await fleet.json('host', 'list')).find((host) => host.name === name)

/** What an operator does or suffers while the clients write, in this order. */
const STEPS = {
  async 'a sixth host'(fleet) {
    await fleet.json('host', 'add', 'f', fleet.addresses.f)
    fleet.start('f', PROGRAM, { isBroken: true })
    await fleet.until('f to join', async () => (await hostNamed(fleet, 'f')).hasJoined)
  },
  async 'a drain whose target fails'(fleet) {
    await fleet.json('host', 'drain', 'a')
    assert.match(fleet.output, /^f: .*this machine is broken/m)
    for (const { name, hosts } of await fleet.json('group', 'list')) {
      assert.equal(hosts.length, 3, name)
      assert.ok(!hosts.includes('a') && !hosts.includes('f'), `${name} is on ${hosts}`)
    }
    await fleet.json('host', 'remove', 'a')
    await fleet.until('a to exit', () => !fleet.running.includes('a'))
  },
  async 'a rebalance to the mended host'(fleet) {
    await fleet.stop('SIGTERM', 'f')
    fleet.start('f', PROGRAM)
    await fleet.ready('f')
    await fleet.until('f to be up', async () => (await hostNamed(fleet, 'f')).state === 'up')
    await fleet.json('group', 'rebalance')
    for (const { name, groups } of await fleet.json('host', 'list')) assert.ok(groups === 3 || groups === 4, `${name} has ${groups} groups`)
  },
  async 'kill -9 of a leader'(fleet, buyers) {
    const groups = await fleet.json('group', 'list')
    const { leader } = groups.find((group) => group.leader !== null)
    await fleet.stop('SIGKILL', leader)
    await buyers.progress()
    const { code, out } = await fleet.balsactl('group', 'list', '--unhealthy', '-o', 'json')
    const affected = namesOf(groups.filter(({ hosts }) => hosts.includes(leader)))
    assert.deepEqual({ code, unhealthy: namesOf(JSON.parse(out)) }, { code: 1, unhealthy: affected })
    fleet.start(leader, PROGRAM)
  },
  async 'a lost disk'(fleet) {
    await fleet.stop('SIGKILL', 'c')
    rmSync(fleet.dataDirOf('c'), { recursive: true })
    fleet.start('c', PROGRAM, { options: { replaceLostDisk: true } })
    await fleet.ready('c')
  },
  async 'a deploy with a schema change'(fleet, buyers) {
    for (const name of fleet.running) {
      await fleet.stop('SIGTERM', name)
      fleet.start(name, PROGRAM, NEXT)
      await fleet.ready(name)
    }
    for (const tenant of TENANTS) await fleet.until('a sale with a seat', async () => (await buyers.buy(tenant, '12A')) === 'sold')
  },
  async 'a restore'(fleet, buyers) {
    const backupBegan = buyers.now()
    const { saved } = await fleet.json('group', 'backup', 'monday')
    const backupEnded = buyers.now()
    assert.deepEqual(new Set(saved.map(({ group }) => group)), new Set(TENANTS))
    await buyers.progress()
    const restoreBegan = buyers.now()
    await fleet.json('group', 'restore', RESTORED, 'monday', '--replace')
    await buyers.restored(RESTORED, { backupBegan, backupEnded, restoreBegan, restoreEnded: buyers.now() })
  },
}

test('five hosts apply every acknowledged write once, whatever their operator does or suffers', { timeout: 600_000 }, async (context) => {
  const fleet = await HostFleet.create(context, { first: ['a', 'b', 'c', 'd', 'e'], later: ['f'] })
  const buyers = new Buyers(fleet, TENANTS)
  const note = (step) => context.diagnostic(`${Math.round(performance.now() / 1000)} s: ${step}`)
  cpSync(join(import.meta.dirname, 'hosts', PROGRAM), join(fleet.directory, PROGRAM))
  for (const name of fleet.first) fleet.start(name, PROGRAM)
  await fleet.ready(...fleet.first)
  for (const tenant of TENANTS) assert.deepEqual(await buyers.send('create', tenant), { ok: true, body: null })
  note('the start')

  await buyers.during(async () => {
    await buyers.progress()
    for (const [name, step] of Object.entries(STEPS)) {
      await step(fleet, buyers)
      await fleet.healthy()
      await buyers.progress()
      note(name)
    }
  })
  await buyers.verify()
  await loseThreeHosts(fleet, PROGRAM, NEXT)
  await buyers.during(() => buyers.progress())
  note(`the loss of three hosts, with ${await buyers.verify()} acknowledged sales`)

  assert.equal((await fleet.json('doctor')).healthy, true)
  for (const { name, members } of await fleet.json('group', 'list')) {
    assert.equal(members.length, 3, name)
    for (const { host, directory } of members) assert.ok(existsSync(join(directory, 'raft')), `${name} has no log on ${host}`)
  }
})
