import { SeededRandom } from '@balsa/raft'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type Action, CLIENTS, LIMITS, MEMBER_ACTIONS } from '../actions.js'
import { append, get, on, partition, put } from '../lessons/script.js'
import { formatLink, parseLink, startOf } from '../link.js'
import type { Frame } from '../protocol.js'
import { keysOf, open, stagesOf, statesOf, eventTexts } from './player.test-support.js'

/** Opens a run in which m1 leads and every member has x=1. */
const settled = () => open(startOf('retry'))

it.each([
  ['crash', 'fsynced'],
  ['power', ''],
] as const)('after the fault "%s", an entry that was written but not fsynced is shown as "%s" (empty means lost)', async (fault, stage) => {
  const { act, send } = await settled()
  await act(put('A', 'x', '2'))
  expect(stagesOf(await send({ type: 'step' }), 'x=2')[0]).toBe('written')
  expect(stagesOf(await act(on(1, fault)), 'x=2')[0]).toBe(stage)
})

it('a dropped message does not arrive', async () => {
  const { act, send, pass } = await settled()
  await act(put('A', 'x', '2'))
  const message = (await send({ type: 'step' })).messages.find(({ to, name }) => to === 3 && name === 'AppendEntries')
  expect(new Map(message?.fields).get('entries')).toContain('x=2')
  await act({ type: 'drop', message: message?.id ?? 0 })
  expect(stagesOf(await pass(30), 'x=2')).toEqual(['fsynced', 'fsynced', '', 'fsynced', 'fsynced'])
})

it('a paused leader is replaced, and becomes a follower when it resumes', async () => {
  const { act, pass } = await settled()
  await act(on(1, 'pause'))
  expect(statesOf(await pass(3000)).sort()).toEqual(['follower', 'follower', 'follower', 'leader', 'paused'])
  await act(on(1, 'resume'))
  expect(statesOf(await pass(200))[0]).toBe('follower')
})

it('a member repairs its corrupted log', async () => {
  const { act, pass } = await settled()
  await act(on(3, 'corrupt'))
  expect(eventTexts(await pass(100))).toMatch(/m3 begins a repair/)
  const frame = await pass(3000)
  expect([keysOf(frame), frame.findings]).toEqual([Array(5).fill('x=1'), []])
})

it('adds a member and removes the leader', async () => {
  const { act, pass } = await settled()
  await act({ type: 'add' })
  expect((await pass(2000)).members[5]).toMatchObject({ state: 'follower', keys: [['x', '1']] })
  await act(on(1, 'remove'))
  const { members } = await pass(3000)
  expect(members.filter(({ state }) => state === 'leader' || state === 'follower').map(({ id }) => id)).toEqual([2, 3, 4, 5, 6])
})

it('a rewind keeps later actions until the user acts differently', async () => {
  const { first, act, pass, send } = await settled()
  await pass(10)
  await act(put('A', 'x', '2'))
  const end = await pass(200)
  expect((await send({ type: 'seek', toMs: 0 })).members).toEqual(first.members)
  expect(await pass(210)).toEqual(end)
  await send({ type: 'seek', toMs: 0 })
  await act(append('A', 'x', '3'))
  expect(keysOf(await pass(200))[0]).toBe('x=13')
})

it('refuses an action that is impossible or exceeds a limit, and leaves the run unchanged', async () => {
  const { act, attempt, send } = await settled()
  const refuses = async (action: Action, reason: RegExp) => {
    const frame = await send({ type: 'show' })
    expect(await attempt({ type: 'act', action })).toEqual({ frame, problem: expect.stringMatching(reason) })
  }
  await refuses(on(1, 'restart'), /not possible for m1/)
  await refuses(put('A', '', '1'), /A key has 1 to/)
  await refuses(put('A', 'x', '\uD800'), /printable/)
  await refuses({ type: 'drop', message: 1 }, /not in flight/)
  for (let n = 0; n < LIMITS.pendingCalls; n++) await act(get('A', 'x'))
  await refuses(get('A', 'x'), /calls are pending/)
  for (let n = LIMITS.pendingCalls; n < LIMITS.actions; n++) await act(partition())
  await refuses(partition(), /at most 200 actions/)
})

it('reports a link that replays to a different state than it recorded', async () => {
  const { first, attempt } = await settled()
  expect((await attempt({ type: 'open', link: { ...first.link, scenario: 'partition' } })).problem).toMatch(/differs/)
})

function randomAction(random: SeededRandom, { members, messages, calls }: Frame): Action {
  const [client, key, { id }] = [random.pick(CLIENTS), random.pick(['x', 'é;,']), random.pick(members)]
  return random.pick<Action>([
    ...MEMBER_ACTIONS.map((type) => on(id, type)),
    ...members.filter(({ state }) => state === 'down').map((member) => on(member.id, 'restart')),
    put(client, key, `${random.int(100)}`),
    append(client, key, '&='),
    get(client, key),
    partition(`${id}${client}`),
    partition(),
    { type: 'add' },
    { type: 'abort', call: calls.length },
    { type: 'drop', message: messages[0]?.id ?? 0 },
  ])
}

it.each([1, 2, 3, 4])('random actions (seed %i) violate no check, and replay without Math.log, exp or pow', async (seed) => {
  const random = new SeededRandom(seed)
  const { pass, attempt } = await open(startOf('free', null, seed))
  let frame = await pass(500)
  for (let n = 0; n < 60; n++) {
    await attempt({ type: 'act', action: randomAction(random, frame) })
    frame = await pass(random.pick([0, 3, 20, 300]))
  }
  const link = formatLink(frame.link)
  expect(frame.findings, link).toEqual([])
  for (const name of ['log', 'exp', 'pow'] as const) {
    const spy = vi.spyOn(Math, name).mockReturnValue(Number.NaN)
    onTestFinished(() => spy.mockRestore())
  }
  expect((await open(parseLink(link))).first, link).toEqual(frame)
})
