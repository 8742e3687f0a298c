/** Follows the manual's procedure for the loss of most hosts. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'

export const namesOf = (items) => items.map(({ name }) => name).sort()

/** Recovery keeps only what the survivors hold, and a backup only what came before it. So the clients have stopped, and no member lags. */
export async function loseThreeHosts(fleet, program, settings) {
  await fleet.until('no lag', async () => (await fleet.json('group', 'list')).every(({ lag }) => lag === 0))
  await fleet.json('group', 'backup', 'tuesday')
  const groups = await fleet.json('group', 'list')
  const lost = groups[0].hosts
  const survivors = fleet.running.filter((name) => !lost.includes(name))
  await fleet.stop('SIGKILL', ...lost)
  for (const name of lost) rmSync(fleet.dataDirOf(name), { recursive: true })
  const doctor = await fleet.balsactl('doctor')
  assert.equal(doctor.code, 1)
  assert.match(doctor.out, /no majority.*\n.*balsactl recover/)

  await fleet.stop('SIGTERM', ...survivors)
  const recover = ['recover', ...survivors.flatMap((name) => ['--data-dir', fleet.dataDirOf(name)])]
  const { lostGroups } = await fleet.json(...recover, '--yes', (await fleet.json(...recover)).clusterId)
  assert.deepEqual(lostGroups.toSorted(), namesOf(groups.filter(({ hosts }) => hosts.every((name) => lost.includes(name)))))
  for (const name of survivors) fleet.start(name, program, settings)
  await fleet.ready(...survivors)
  for (const name of lost) {
    await fleet.json('host', 'add', name, fleet.addresses[name])
    fleet.start(name, program, { ...settings, joins: true })
  }
  await fleet.until('all hosts to join', async () => (await fleet.json('host', 'list')).every(({ hasJoined }) => hasJoined))
  for (const name of lostGroups) await fleet.json('group', 'restore', name, 'tuesday')
  await fleet.healthy()
}
