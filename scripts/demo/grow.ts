/**
 * The membership demo. Under writes, one member grows to three and then five, the leader loses its disk and is replaced, and two members
 * are removed, including the leader. Every change uses the balsactl command that an operator would type.
 */
import { Journal } from '../../tests/support/journal.mjs'
import { sleep, until, type LocalCluster, type LocalMember } from '../../tests/support/local-cluster.mjs'
import type { Demo } from './play.ts'
import { agreement, caughtUp, currentLeader, isProven, sameState } from './stage.ts'

interface Step {
  what: string
  gapMs: number
}

interface Stage {
  cluster: LocalCluster
  journal: Journal
  say: (text: string) => void
  calmMs: number
}

const LARGEST = 5

/** Starts from a cluster of one member. Returns whether the proof holds. */
export async function playGrow({ cluster, view, writers, directory }: Demo): Promise<boolean> {
  view.introduce(cluster, directory, writers)
  // Reserve the future members' addresses, so that clients know them from the start.
  const all = [...cluster.members]
  while (all.length < LARGEST) all.push(await cluster.reserve(all.length + 1))
  const journal = new Journal({ endpoints: all.map(({ endpoint }) => endpoint), writers })
  view.watch(cluster, journal)
  const steps = await growAndShrink({ cluster, journal, say: (text) => view.say(text), calmMs: 2_000 }, all)
  view.end()
  const proof = await journal.verify()
  const holds = isProven(proof) && (await sameState(cluster))
  view.prove({ proof, faults: steps, holds, members: await Promise.all(cluster.members.map((member) => cluster.status(member))) })
  return holds
}

/**
 * Runs all steps. Afterwards the journal has stopped, and three members have applied the same log.
 * @param all the running member and four that will join; the cluster lists only those that have joined
 */
export async function growAndShrink(stage: Stage, all: readonly LocalMember[]) {
  const { cluster, journal } = stage
  const steps: Step[] = []
  const step = async (what: string, happen: () => Promise<void>) => void steps.push(await measured(stage, what, happen))
  journal.start()
  await until(() => journal.acknowledged > 0, { what: 'the first acknowledged write' })
  await sleep(stage.calmMs)
  const joins = (from: number, to: number) => async () => {
    for (const member of all.slice(from, to)) await joined(stage, member)
  }
  await step('one member became three', joins(1, 3))
  await step('three became five', joins(3, 5))
  const dead = await currentLeader(cluster)
  await step(`kill -9 of the leader ${dead.name}, whose disk is lost too`, async () => {
    await cluster.kill(dead)
    await cluster.loseDisk(dead)
  })
  await step(`${dead.name} was replaced`, () => replaced(stage, dead))
  const leader = await currentLeader(cluster)
  const follower = cluster.members.find((member) => member !== leader && member !== dead) ?? dead
  await step(`${follower.name} and the leader ${leader.name} were removed`, async () => {
    await removed(stage, follower)
    await removed(stage, leader)
  })
  await journal.stop()
  await agreement(cluster)
  return steps
}

async function measured({ journal, say, calmMs }: Stage, what: string, happen: () => Promise<void>): Promise<Step> {
  const from = performance.now()
  await happen()
  const acknowledged = journal.acknowledged
  await until(() => journal.acknowledged > acknowledged, { what: `writes to resume after ${what}` })
  await sleep(calmMs)
  const gapMs = journal.longestGapMs(from)
  say(`  ${what}; longest interruption of the writes ${gapMs.toFixed(0)} ms`)
  return { what, gapMs }
}

async function joined(stage: Stage, member: LocalMember) {
  const { cluster } = stage
  cluster.admit(member)
  await change(stage, ['member', 'add', member.name, `127.0.0.1:${member.peerPort}`, '--client', member.endpoint], member)
  await caughtUp(cluster, member)
}

/** @param member dead, without its data */
async function replaced(stage: Stage, member: LocalMember) {
  await change(stage, ['member', 'replace', member.name, '--client', member.endpoint], member)
  await caughtUp(stage.cluster, member)
}

async function removed(stage: Stage, member: LocalMember) {
  const { exited } = member
  await change(stage, ['member', 'remove', member.name], null)
  // A member exits by itself when it learns that it was removed.
  await exited
  stage.cluster.forget(member)
}

/** Runs a membership command to completion. Starts the new member `starts` as soon as the cluster lists it. */
async function change({ cluster, say }: Stage, command: readonly string[], starts: LocalMember | null) {
  say(`$ balsactl ${command.join(' ')}`)
  const done = cluster.balsactl([...command, '--timeout', '40s', '--wait', '120s'])
  if (starts !== null) {
    // Start the new member only after all members list it. They could otherwise mistake it for the member that it replaces.
    await until(() => awaited(cluster, starts), { what: `all members to know of the new ${starts.name}` })
    await cluster.start(starts)
  }
  const { code, out, err } = await done
  if (code !== 0) throw new Error(`balsactl ${command.join(' ')} ended with ${code}: ${err}${out}`)
  const [last = ''] = out.trimEnd().split('\n').slice(-1)
  say(`  ${last}`)
}

/** Whether every running member lists a learner with this name. */
async function awaited(cluster: LocalCluster, member: LocalMember) {
  const up = cluster.members.filter(({ child }) => child !== null)
  const views = await Promise.all(up.map((other) => cluster.status(other)))
  return views.every((view) =>
    view?.members.some(({ name, role }: { name: string; role: string }) => name === member.name && role === 'learner'),
  )
}
