/** What a host's metrics show, and what its groups keep without a quorum. With real sockets and files. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { NodeClock } from '@balsa/host'
import type { BalsaError, StateMachine } from '@balsa/raft'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { parseExposition, sampleOf } from 'exposition'
import { freePorts } from 'test-ports'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { openMachineHost } from './host.js'
import type { Host, HostOptions } from './host-types.js'

const nothing = (): StateMachine<null, null, null> => ({
  apply: (batch) => batch.map(() => null),
  query: () => null,
  snapshot: async function* () {},
  restore: () => Promise.resolve(),
})

/** Returns a function that opens one of the hosts. */
async function hostsNamed(...names: string[]) {
  const root = await mkdtemp(join(tmpdir(), 'balsa-host-'))
  const ports = await freePorts(names.length)
  const hosts = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]))
  const opened: Host<null, null, null>[] = []
  onTestFinished(async () => {
    await Promise.all(opened.map((host) => host.close()))
    await rm(root, { recursive: true, force: true })
  })
  return async (id: string, more: Partial<HostOptions<null, null, null>> = {}) => {
    const options = { id, hosts, dataDir: join(root, id), logger: SILENT_LOGGER, exactlyOnce: true, stateMachine: nothing }
    const host = await openMachineHost({ ...options, ...more })
    opened.push(host)
    return host
  }
}

describe("a host's metrics", () => {
  it("count the outcomes of its clients' proposals, also for a group that is elsewhere", async () => {
    const open = await hostsNamed('a', 'b')
    const [a, b] = await Promise.all([open('a'), open('b')])
    await b.create('far', { hosts: ['b'] })
    await a.client('far').propose(Uint8Array.of(1), { deadlineMs: 60_000 })
    await expect(a.client('nobody').propose(Uint8Array.of(1))).rejects.toMatchObject({ family: 'refused' })
    const page = await a.metrics()
    const countOf = (outcome: string) => sampleOf(page, 'balsa_proposals_total', { outcome })
    expect({ ok: countOf('ok'), refused: countOf('refused') }).toEqual({ ok: 1, refused: 1 })
  })

  it('count the groups by state, and name one that has failed to open', async () => {
    const open = await hostsNamed('a')
    const first = await open('a')
    for (const name of ['good', 'bad']) await first.create(name)
    await first.close()
    const host = await open('a', { stateMachine: ({ name }) => (name === 'bad' ? expect.unreachable('no such table') : nothing()) })
    await Promise.allSettled([host.group('good'), host.group('bad')])

    const text = await host.metrics()
    const count = (state: string): number => sampleOf(text, 'balsa_groups', { state })
    expect({ running: count('running'), failed: count('failed'), opening: count('opening') }).toEqual({ running: 1, failed: 1, opening: 0 })
    expect(sampleOf(text, 'balsa_group_state', { group: 'bad', state: 'failed' })).toBe(1)
    await host.close()
    expect(sampleOf(await host.metrics(), 'balsa_has_leader')).toBe(0)
  })

  it('are rendered for a few groups in each event-loop iteration, and have each group once', async () => {
    const host = await (await hostsNamed('a'))('a')
    const names = Array.from({ length: 60 }, (_, at) => `g${at}`)
    await Promise.all(names.map((name) => host.create(name)))
    let iterations = 0
    const count = (): void => {
      iterations += 1
      immediate = setImmediate(count)
    }
    let immediate = setImmediate(count)
    const families = parseExposition(await host.metrics())
    clearImmediate(immediate)

    expect(iterations).toBeGreaterThanOrEqual(3)
    const groupsOf = (name: string) => families.get(name)?.samples.flatMap(({ labels }) => labels.get('group') ?? [])
    expect(groupsOf('balsa_term')?.sort()).toEqual(names.sort())
    expect(groupsOf('balsa_peer_messages_sent_total')).toEqual([])
    expect(groupsOf('balsa_event_loop_delay_seconds')).toEqual([])
  })
})

it('a group without a quorum limits its commands by bytes and lets its reads sleep, while another group serves', async () => {
  const open = await hostsNamed('a', 'b')
  const [a, b] = await Promise.all([open('a'), open('b')])
  await Promise.all([a.create('shared'), a.create('own', { hosts: ['a'] })])
  const [shared, own] = await Promise.all([a.group('shared'), a.group('own')])
  await b.close()
  await vi.waitUntil(() => shared.leaderId === null, 30_000)

  const command = new Uint8Array(512 * 1024)
  const codeOf = (call: Promise<unknown>) => call.then(() => 'ok').catch((error: BalsaError) => error.code)
  const writes = Array.from({ length: 640 }, () => codeOf(shared.propose(command)))
  const reads = Array.from({ length: 5000 }, () => codeOf(shared.read(null)))
  expect(await codeOf(own.propose(command))).toBe('ok')
  await sleep(200)
  const setTimer = vi.spyOn(NodeClock.prototype, 'setTimer')
  await sleep(300)
  const timers = setTimer.mock.calls.length
  setTimer.mockRestore()
  // Each call sets one timer before it sleeps, which a busy machine may delay until now. Polling would set six.
  expect(timers).toBeLessThan(2 * reads.length)
  expect(sampleOf(await a.metrics(), 'balsa_proposals_total', { group: 'shared', outcome: 'refused' })).toBe(513)

  await open('b')
  const { ok, OVERLOADED } = Object.groupBy(await Promise.all(writes), (code) => code)
  expect({ applied: ok?.length, refused: OVERLOADED?.length }).toEqual({ applied: 127, refused: 513 })
  expect(new Set(await Promise.all(reads))).toEqual(new Set(['ok']))
})
