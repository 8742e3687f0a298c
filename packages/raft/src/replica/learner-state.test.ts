import { afterEach, expect, it } from 'vitest'
import { memberOf } from 'virtual-cluster'
import { asMemberId, asTerm } from '../base/types.js'
import type { Message } from '../core/messages.js'
import { decodeMessage, encodeMessage } from '../wire/message-codec.js'
import { forReceiver } from './peers/peer-versions.js'
import { TestReplicas } from './replicas.test-support.js'
import { bytesOf } from './word-list.test-support.js'

const FOUR = memberOf(4)

let cluster: TestReplicas
afterEach(() => cluster.close())

/** Starts three members, and a fourth whose machine waits in `restore` or `apply` until `gate` settles. */
async function withNewcomer(waitsIn: 'restore' | 'apply') {
  cluster = await TestReplicas.open(3, { snapshots: { trailingEntries: 0 } })
  const { replica: leader } = await cluster.leader()
  await cluster.run(leader.propose(bytesOf('word')))
  await cluster.clock.advanceAsync(1000)
  if (waitsIn === 'restore') await cluster.run(leader.takeSnapshot())
  const newcomer = await cluster.join(4)
  const gate = Promise.withResolvers<void>()
  newcomer.machine[waitsIn === 'restore' ? 'restoreGate' : 'gate'] = gate.promise
  return { leader, newcomer, gate, voters: () => leader.status().configuration.voters }
}

it.each(['restore', 'apply'] as const)('promotes a new member only once its machine has returned from %s', async (waitsIn) => {
  const { leader, newcomer, gate, voters } = await withNewcomer(waitsIn)
  await cluster.run(leader.changeMembership([{ type: 'add', member: FOUR, promote: true, witness: false }]))
  await cluster.clock.advanceAsync(5000)
  const before = { lag: leader.status().peers.find(({ id }) => id === FOUR.id)?.lag, voters: voters() }
  gate.resolve()
  expect(before).toEqual({ lag: 0, voters: [1, 2, 3] })
  await cluster.until(() => voters().includes(FOUR.id))
  expect(newcomer.machine.words).toEqual(['word'])
})

it('keeps a member whose replacement fails in restore', async () => {
  const { leader, newcomer, gate, voters } = await withNewcomer('restore')
  const id = asMemberId(leader.id === 1 ? 2 : 1)
  await cluster.run(leader.changeMembership([{ type: 'replace', id, member: FOUR }]))
  await cluster.clock.advanceAsync(5000)
  gate.reject(new Error('a bug'))
  expect(await cluster.run(newcomer.replica.closed)).toMatchObject({ code: 'STATE_MACHINE_FAILED' })
  await cluster.clock.advanceAsync(5000)
  expect(voters()).toEqual([1, 2, 3])
})

it('refuses a promotion during the restore, and grants it right afterwards', async () => {
  const { leader, newcomer, gate } = await withNewcomer('restore')
  await cluster.run(leader.changeMembership([{ type: 'add', member: FOUR, promote: false, witness: false }]))
  await cluster.clock.advanceAsync(5000)
  const promote = () => cluster.run(leader.changeMembership([{ type: 'promote', id: FOUR.id }]))
  const refusal = await promote().catch((error: unknown) => error)
  gate.resolve()
  expect(refusal).toMatchObject({ code: 'UNAVAILABLE', message: expect.stringContaining('its state machine has not caught up') })
  await cluster.run(newcomer.replica.waitFor('caught-up'))
  expect((await promote()).configuration.voters).toContain(FOUR.id)
})

it('tells only a leader that can decode it that its state is behind', async () => {
  cluster = await TestReplicas.open(1)
  const plain = {
    type: 'heartbeatResponse',
    from: FOUR.id,
    to: asMemberId(1),
    term: asTerm(1),
    round: 1,
    stamp: 0,
    health: 'slow',
  } as const
  const behind: Message = { ...plain, isStateBehind: true }
  const receivedAt = (version: number) => decodeMessage(encodeMessage(forReceiver({ peerVersion: () => version } as never, behind)))
  expect({ previous: receivedAt(8), current: receivedAt(9) }).toEqual({ previous: plain, current: behind })
})
