/** A host says when it is ready, and what becomes of its groups. */
import { describe, expect, it } from 'vitest'
import { backup, ignore, listOn, settle, withGroup } from './group-fixtures.test-support.js'
import { POISON, type TestHost, TestHosts } from './hosts.test-support.js'

function eventsOn({ groups }: TestHost): string[] {
  const seen: string[] = []
  for (const type of ['opened', 'closed', 'failed', 'gainedLead', 'lostLead'] as const) groups.on(type, () => seen.push(type))
  return seen
}

async function alone(names = 'a'): Promise<{ hosts: TestHosts; a: TestHost; seen: string[] }> {
  const hosts = await new TestHosts(names).start()
  const a = hosts.host('a')
  const seen = eventsOn(a)
  await hosts.run(a.groups.create('g', { ...hosts.limit, hosts: ['a'] }))
  return { hosts, a, seen }
}

const LIFE = ['opened', 'gainedLead', 'lostLead', 'closed']

describe("a host's events", () => {
  it('follow a group from one host to another', async () => {
    const { hosts, a, seen } = await alone('ab')
    const onB = eventsOn(hosts.host('b'))
    await hosts.run(a.groups.move('g', { ...hosts.limit, from: 'a', to: 'b' }))
    await settle(hosts)
    expect({ onA: seen, onB }).toEqual({ onA: LIFE, onB: ['opened', 'gainedLead'] })
  })

  it('close the former member of a restored group first, and the last one with the host', async () => {
    const { hosts, a, seen } = await alone()
    await hosts.run(a.groups.restore('g', backup(), { timeoutMs: 9000 }))
    await hosts.run(a.close())
    expect(seen).toEqual([...LIFE, ...LIFE])
  })

  it('say nothing of a backup that is rejected', async () => {
    const { hosts, a, seen } = await alone()
    a.afterRestore = () => Promise.reject(new Error('a bug in restore'))
    await hosts.run(a.groups.restore('g', backup(), { timeoutMs: 9000 })).catch(ignore)
    await settle(hosts)
    expect(seen).toEqual(['opened', 'gainedLead'])
  })

  it('begin with what happens after the listener is added', async () => {
    const { hosts, a } = await withGroup('abc')
    const seen = eventsOn(a)
    await hosts.run(a.groups.delete('g', hosts.limit))
    expect(seen.filter((type) => type !== 'lostLead')).toEqual(['closed'])
  })

  it('report a failure once, with its error', async () => {
    const { hosts, a, seen } = await alone()
    const failure = new Promise((resolve) => a.groups.on('failed', resolve))
    await hosts.write('a', 'g', POISON).catch(ignore)
    expect(await hosts.run(failure)).toMatchObject({ group: 'g', error: { code: 'STATE_MACHINE_FAILED' } })
    await hosts.clock.advanceAsync(6000)
    expect(seen).toEqual([...LIFE, 'failed'])
  })
})

describe('ready', () => {
  it('waits for a group that is still opening, and names it', async () => {
    const { hosts, c } = await withGroup()
    await hosts.run((await hosts.replica('c', 'g')).takeSnapshot())
    c.crash(false)
    const restored = Promise.withResolvers<void>()
    c.afterRestore = () => restored.promise
    await hosts.run(c.start())
    const early = c.groups.ready({ untilMs: hosts.clock.now() + 5000 })
    await expect(hosts.run(early)).rejects.toMatchObject({ code: 'DEADLINE', message: expect.stringContaining('"g"') })
    restored.resolve()
    await hosts.run(c.groups.ready(hosts.limit))
    expect(await listOn(c)).toMatchObject([{ state: 'running' }])
  })

  it('waits after a lost disk until the copy votes, so that the next host may stop', async () => {
    const { hosts, a, b, c } = await withGroup()
    c.crash()
    await hosts.replaceDisk(c, a)
    await hosts.run(c.start({ replaceLostDisk: true }))
    await hosts.run(c.groups.ready(hosts.limit))
    expect(await listOn(c)).toMatchObject([{ state: 'running', moves: [] }])
    b.crash()
    await hosts.write('c', 'g', 2)
    expect(await hosts.read('a', 'g')).toEqual([1, 2])
  })

  it.each(['c', 'ac', 'acd'])('does not wait after a lost disk for a group on %s, which has no majority', async (names) => {
    const hosts = await new TestHosts('abcde').start()
    const [a, c, d] = [hosts.host('a'), hosts.host('c'), hosts.host('d')]
    await hosts.run(c.groups.create('g', { ...hosts.limit, hosts: names.split('') }))
    await settle(hosts)
    for (const host of [c, d]) host.crash()
    await hosts.replaceDisk(c, a)
    await hosts.run(c.start({ replaceLostDisk: true }))
    await hosts.run(c.groups.ready(hosts.limit))
    expect(await listOn(c)).toMatchObject([{ state: 'opening' }])
  })

  it('does not wait after a lost disk for a group whose member on another host has failed', async () => {
    const { hosts, a, b, c } = await withGroup()
    b.crash(false)
    b.machine = () => expect.unreachable('no such table')
    await hosts.run(b.start())
    c.crash()
    await hosts.replaceDisk(c, a)
    await hosts.run(c.start({ replaceLostDisk: true }))
    await hosts.run(c.groups.ready(hosts.limit))
    expect(await listOn(c)).toMatchObject([{ state: 'opening' }])
  })

  it('waits after a lost disk for a group whose member on another host opens slowly', async () => {
    const { hosts, a, b, c } = await withGroup()
    await hosts.run((await hosts.replica('b', 'g')).takeSnapshot())
    b.crash(false)
    const restored = Promise.withResolvers<void>()
    b.afterRestore = () => restored.promise
    await hosts.run(b.start())
    c.crash()
    await hosts.replaceDisk(c, a)
    await hosts.run(c.start({ replaceLostDisk: true }))
    await expect(hosts.run(c.groups.ready({ untilMs: hosts.clock.now() + 20_000 }))).rejects.toMatchObject({ code: 'DEADLINE' })
    restored.resolve()
    await hosts.run(c.groups.ready(hosts.limit))
    expect(await listOn(c)).toMatchObject([{ state: 'running', moves: [] }])
  })

  it('does not wait for a group that has failed, and ends with the host', async () => {
    const { hosts, c } = await withGroup()
    c.crash(false)
    c.machine = () => expect.unreachable('no such table')
    await hosts.run(c.start())
    await hosts.run(c.groups.ready(hosts.limit))
    expect(await listOn(c)).toMatchObject([{ state: 'failed' }])
    await hosts.run(c.close())
    await expect(c.groups.ready(hosts.limit)).rejects.toMatchObject({ code: 'STOPPED' })
  })
})
