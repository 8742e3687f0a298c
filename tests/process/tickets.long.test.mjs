/** Operates examples/tickets on five hosts, from the tarball and with `balsactl`, while its clients retry on other hosts. */
import assert from 'node:assert/strict'
import { appendFileSync, cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { HostFleet } from '../support/host-fleet.mjs'
import { loseThreeHosts } from './hosts/lose-hosts.mjs'
import { Visitors } from './hosts/visitors.mjs'

const PROGRAM = 'start.mjs'
const TENANTS = ['acme', 'bolt', 'crux', 'dune', 'echo']
const NEXT = { release: 'second' }

/** Gives the example its settings as variables. */
const START = `
const { httpPort, options, release = 'first' } = JSON.parse(process.argv[2])
const variables = { ID: options.id, PORT: httpPort, HOSTS: JSON.stringify(options.hosts), REPLICAS: 3, VERSION: release, HOLD_MS: 3000 }
Object.assign(process.env, variables, options.joinAs && { JOIN_AS: options.joinAs }, options.replaceLostDisk && { REPLACE_LOST_DISK: 1 })
await import('./' + release + '/server.ts')`

/** The second release keeps the free seats as text, so code of either release fails the audit on the other's state. */
const SECOND_RELEASE = `
const firstAddShow = program.commands.addShow
const asText = (state) => state.free.forEach((seats, show) => state.free.set(show, seats.map(String)))
Object.assign(program.commands, { addShow: (state, ...args) => { firstAddShow(state, ...args); asText(state) } })
Object.assign(program, { migrations: { seatsAsText(state) { asText(state); for (const held of state.holds.values()) held.seat = String(held.seat) } } })`

const hostNamed = async (fleet, name) => (await fleet.json('host', 'list')).find((host) => host.name === name)

const STEPS = {
  async 'a sixth host'(fleet) {
    await fleet.json('host', 'add', 'f', fleet.addresses.f)
    fleet.start('f', PROGRAM)
    await fleet.until('f to join', async () => (await hostNamed(fleet, 'f')).hasJoined)
  },
  async 'a drain whose target is killed'(fleet) {
    const drained = fleet.json('host', 'drain', 'a')
    await fleet.until('a move to f', async () => (await hostNamed(fleet, 'f')).groups > 0)
    await fleet.stop('SIGKILL', 'f')
    await drained
    fleet.start('f', PROGRAM)
    await fleet.json('host', 'remove', 'a')
    await fleet.until('a to exit', () => !fleet.running.includes('a'))
  },
  async 'kill -9 of a leader, while another host streams its events'(fleet, visitors) {
    const { name, leader } = (await fleet.json('group', 'list')).find((group) => group.leader !== null)
    const events = await visitors.events(
      name,
      fleet.running.find((host) => host !== leader),
    )
    await events.next()
    await fleet.stop('SIGKILL', leader)
    await visitors.progress()
    await visitors.paused(async () => {
      const { length } = await visitors.settled(name)
      for await (const count of events) if (count === length) return
      assert.fail('the stream has ended')
    })
    fleet.start(leader, PROGRAM)
  },
  async 'a lost disk'(fleet) {
    await fleet.stop('SIGKILL', 'c')
    rmSync(fleet.dataDirOf('c'), { recursive: true })
    fleet.start('c', PROGRAM, { options: { replaceLostDisk: true } })
    await fleet.ready('c')
  },
  async 'a deploy with a migration'(fleet) {
    for (const name of fleet.running) {
      await fleet.stop('SIGINT', name)
      fleet.start(name, PROGRAM, NEXT)
      await fleet.ready(name)
    }
  },
  'a restore of holds that have lapsed since the backup': (fleet, visitors) =>
    visitors.paused(async () => {
      // A hold lasts three seconds, which may be less than `balsactl` needs to start. So take them until the backup has been written.
      const backup = fleet.json('group', 'backup', 'monday')
      await visitors.holdUntil('acme', backup)
      await visitors.settled('acme')
      await fleet.json('group', 'restore', 'acme', 'monday', '--replace')
    }),
}

test('no seat is sold twice, and every hold lapses once, whatever the hosts suffer', { timeout: 900_000 }, async (context) => {
  const fleet = await HostFleet.create(context, { first: ['a', 'b', 'c', 'd', 'e'], later: ['f'] })
  const visitors = new Visitors(fleet, TENANTS)
  const note = (step) => context.diagnostic(`${Math.round(performance.now() / 1000)} s: ${step}`)
  for (const release of ['first', 'second']) cpSync(join(root, 'examples/tickets'), join(fleet.directory, release), { recursive: true })
  appendFileSync(join(fleet.directory, 'second/tickets.ts'), SECOND_RELEASE)
  writeFileSync(join(fleet.directory, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(fleet.directory, PROGRAM), START)
  for (const name of fleet.first) fleet.start(name, PROGRAM)
  await fleet.ready(...fleet.first)
  await visitors.open()

  await visitors.during(async () => {
    await visitors.progress()
    for (const [name, step] of Object.entries(STEPS)) {
      await step(fleet, visitors)
      await fleet.healthy()
      await visitors.progress()
      note(name)
    }
  })
  await visitors.audit()
  await loseThreeHosts(fleet, PROGRAM, NEXT)
  await visitors.during(() => visitors.progress())
  note(`the loss of three hosts: ${JSON.stringify(await visitors.audit())}`)
})
