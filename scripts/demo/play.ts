/** The fault demo: its steps and the final verification. */
import { Journal } from '../../tests/support/journal.mjs'
import { sleep, until, type LocalCluster, type LocalMember } from '../../tests/support/local-cluster.mjs'
import { agreement, caughtUp, currentLeader, isProven, sameState } from './stage.ts'
import type { DemoView } from './view.ts'

interface Fault {
  what: string
  gapMs: number
}

/** How long the writers run undisturbed between two faults. */
const QUIET_MS = 2_500
const PAUSE_MS = 3_000
const CAN_PAUSE = process.platform !== 'win32'

export interface Demo {
  cluster: LocalCluster
  view: DemoView
  writers: number
  directory: string
}

/** @returns whether the proof holds */
export async function playDemo({ cluster, view, writers, directory }: Demo): Promise<boolean> {
  view.introduce(cluster, directory, writers)
  const journal = new Journal({ endpoints: cluster.endpoints, writers })
  view.watch(cluster, journal)
  journal.start()
  await until(() => journal.acknowledged > 0, { what: 'the first acknowledged write' })
  await sleep(QUIET_MS)

  const faults: Fault[] = []
  const leader = await currentLeader(cluster)
  faults.push(
    await fault({ cluster, view, journal }, `kill -9 of the leader ${leader.name} (pid ${leader.child?.pid})`, () => cluster.kill(leader)),
  )
  await restart(cluster, view, leader)

  const follower = await someFollower(cluster)
  faults.push(
    await fault({ cluster, view, journal }, `kill -9 of the follower ${follower.name} (pid ${follower.child?.pid})`, () =>
      cluster.kill(follower),
    ),
  )
  await restart(cluster, view, follower)

  if (CAN_PAUSE) faults.push(await pauseLeader({ cluster, view, journal }))
  else view.say('- skipped: the pause of the leader, because Windows has no SIGSTOP')
  await sleep(500)
  await journal.stop()
  await agreement(cluster)
  view.end()

  const proof = await journal.verify()
  const holds = isProven(proof) && (await sameState(cluster))
  view.prove({ proof, faults, holds, members: await Promise.all(cluster.members.map((member) => cluster.status(member))) })
  return holds
}

/** Injects one fault under load, and measures the longest gap between acknowledgements. */
async function fault(
  { view, journal }: { cluster: LocalCluster; view: DemoView; journal: Journal },
  what: string,
  happen: () => Promise<void>,
): Promise<Fault> {
  view.say(`! ${what}`)
  const from = performance.now()
  await happen()
  const acknowledged = journal.acknowledged
  await until(() => journal.acknowledged > acknowledged, { what: `writes to resume after ${what}` })
  await sleep(QUIET_MS)
  const gapMs = journal.longestGapMs(from)
  view.say(`  writes resumed; longest interruption ${gapMs.toFixed(0)} ms`)
  return { what, gapMs }
}

async function pauseLeader(stage: Parameters<typeof fault>[0]) {
  const { cluster } = stage
  const leader = await currentLeader(cluster)
  const result = await fault(stage, `pause (SIGSTOP) of the leader ${leader.name} for ${PAUSE_MS / 1000} s`, async () => {
    cluster.pause(leader)
    await sleep(PAUSE_MS)
    cluster.resume(leader)
  })
  await caughtUp(cluster, leader)
  return result
}

async function someFollower(cluster: LocalCluster) {
  const leader = await currentLeader(cluster)
  const follower = cluster.members.find((member) => member !== leader && member.child !== null)
  if (follower === undefined) throw new Error('there is no follower')
  return follower
}

async function restart(cluster: LocalCluster, view: DemoView, member: LocalMember) {
  view.say(`+ restart of ${member.name} on its own data`)
  const from = performance.now()
  await cluster.start(member)
  await cluster.ready(member)
  await caughtUp(cluster, member)
  view.say(`  ${member.name} has caught up after ${(performance.now() - from).toFixed(0)} ms`)
  await sleep(QUIET_MS / 2)
}
