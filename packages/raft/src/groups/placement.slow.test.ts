/** The hosts choose where groups live. */
import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { backup, directoriesOn, ignore, listOn, settle } from './group-fixtures.test-support.js'
import { encodeJson, hostsOf } from './group-list.js'
import { POISON, type TestHost, TestHosts } from './hosts.test-support.js'

/** Starts hosts with `replicas: 3`. Each letter of `zones` is the zone of the host at that position. */
async function start(names: string, zones = ''): Promise<{ hosts: TestHosts; a: TestHost }> {
  const hosts = new TestHosts(names)
  hosts.replicas = 3
  for (const [at, host] of hosts.all.entries()) host.zone = zones[at]
  await hosts.start()
  return { hosts, a: hosts.host('a') }
}

/** Creates groups on the named hosts. Each holds [1] in a snapshot, which a new member must restore. */
async function fill(hosts: TestHosts, count: number, on: string): Promise<string[]> {
  const names = Array.from({ length: count }, (_, at) => `g${at}`)
  for (const name of names) {
    await hosts.run(hosts.host('a').groups.create(name, { ...hosts.limit, hosts: on.split('') }))
    await hosts.write('a', name, 1)
    for (const host of on) {
      await hosts.read(host, name)
      await hosts.run((await hosts.replica(host, name)).takeSnapshot())
    }
  }
  return names
}

const placesOn = ({ list }: TestHost): string[] => [...list.groups.values()].map((group) => hostsOf(group).toSorted().join(''))
const loadsOn = (hosts: TestHosts, { list }: TestHost): Record<string, number> =>
  Object.fromEntries(hosts.all.map(({ name }) => [name, list.layout().loadOf(name)]))
const movesOn = ({ list }: TestHost): number => [...list.groups.values()].filter(({ votes }) => votes.flat().length > votes.length).length
const failInRestore = (host: TestHost): void => void (host.afterRestore = () => Promise.reject(new Error('a bug in restore')))
const votersOn = async (hosts: TestHosts, host: string): Promise<number> =>
  (await hosts.replica(host, 'g0')).status().configuration.voters.length

describe('replicas', () => {
  it('spreads concurrent creations on several hosts evenly', async () => {
    const { hosts, a } = await start('abcde')
    await hosts.run(Promise.all(hosts.all.flatMap(({ name, groups }) => [1, 2].map((at) => groups.create(name + at, hosts.limit)))))
    await settle(hosts)
    expect(loadsOn(hosts, a)).toEqual({ a: 6, b: 6, c: 6, d: 6, e: 6 })
  })

  it('uses each zone once, even if its only host has the most groups', async () => {
    const { hosts, a } = await start('abcde', 'xxyyz')
    for (const name of ['g', 'h']) await hosts.run(a.groups.create(name, hosts.limit))
    expect(placesOn(a)).toEqual(['ace', 'bde'])
  })

  it('passes over a host that is down, unless too few are up', async () => {
    const { hosts, a } = await start('abcde')
    await hosts.run(a.groups.create('g', hosts.limit))
    await hosts.run(hosts.host('d').close())
    await hosts.run(a.groups.create('h', hosts.limit))
    await hosts.run(a.groups.resize('g', { ...hosts.limit, replicas: 4 }))
    expect(placesOn(a)).toEqual(['abce', 'abe'])
    const growing = a.groups.resize('g', { untilMs: hosts.clock.now() + 2000, replicas: 5 })
    await expect(hosts.run(growing)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(await listOn(a)).toMatchObject([{ resize: { joining: ['d'], leaving: [] } }, {}])
    await hosts.run(a.groups.resize('g', { ...hosts.limit, replicas: 4 }))
    expect(placesOn(a)).toEqual(['abce', 'abe'])
  })

  it('refuses a group for which there are too few hosts', async () => {
    const { hosts, a } = await start('ab')
    await expect(hosts.run(a.groups.create('g', hosts.limit))).rejects.toMatchObject({ code: 'NO_SPACE' })
  })

  it('holds for a restore, which includes the host that was called', async () => {
    const { hosts } = await start('abcde')
    await hosts.run(hosts.host('e').groups.restore('g', backup(), { timeoutMs: 9000 }))
    expect(placesOn(hosts.host('e'))).toEqual(['abe'])
  })

  it('works beside a host of the previous release, which gets no new command', async () => {
    const hosts = new TestHosts('abcd')
    hosts.replicas = 3
    await hosts.run(Promise.all(hosts.all.map((host) => host.start(host.name === 'd' ? { maxClusterVersion: 8 } : {}))))
    const a = hosts.host('a')
    for (const name of ['g', 'h']) await hosts.run(a.groups.create(name, hosts.limit))
    expect(placesOn(a)).toEqual(['abc', 'abd'])
    await expect(hosts.run(a.groups.drain('b', hosts.limit))).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
  })
})

describe('drain', () => {
  it('moves four groups at a time, and closes the host until undrain', async () => {
    const { hosts, a } = await start('abcde')
    await fill(hosts, 6, 'abc')
    let [most, isDone] = [0, false]
    const draining = a.groups.drain('c', hosts.limit).finally(() => (isDone = true))
    await hosts.until(() => {
      most = Math.max(most, movesOn(a))
      return isDone
    })
    await draining
    expect({ most, loads: loadsOn(hosts, a), onC: await directoriesOn(hosts.host('c')) }).toEqual({
      most: 4,
      loads: { a: 6, b: 6, c: 0, d: 3, e: 3 },
      onC: 0,
    })
    await expect(hosts.run(a.groups.create('on c', { ...hosts.limit, hosts: ['c'] }))).rejects.toMatchObject({ code: 'NO_SPACE' })
    await hosts.run(a.groups.create('h', hosts.limit))
    await hosts.run(a.groups.undrain('c', hosts.limit))
    await hosts.run(a.groups.create('i', hosts.limit))
    expect(placesOn(a).slice(6)).toEqual(['ade', 'cde'])
  })

  it.each(['fails in restore', 'goes down'])('chooses another target if one %s', async (fault) => {
    const { hosts, a } = await start('abcde')
    await fill(hosts, 2, 'abc')
    const d = hosts.host('d')
    let isRestoring = false
    if (fault === 'goes down') d.afterRestore = () => new Promise(() => (isRestoring = true))
    else failInRestore(d)
    const draining = a.groups.drain('c', hosts.limit)
    if (fault === 'goes down') await hosts.until(() => isRestoring).then(() => hosts.run(d.close()))
    await hosts.run(draining)
    expect({ places: placesOn(a), onE: await hosts.read('e', 'g0') }).toEqual({ places: ['abe', 'abe'], onE: [1] })
  })

  it('keeps the copy that no host can take, says why, and can be repeated', async () => {
    const { hosts, a } = await start('abcd')
    await fill(hosts, 1, 'abc')
    failInRestore(hosts.host('d'))
    const message: unknown = expect.stringMatching(/"g0" has failed on d: .*a bug in restore/)
    await expect(hosts.run(a.groups.drain('c', hosts.limit))).rejects.toMatchObject({ code: 'ABORTED', message })
    expect(await hosts.read('c', 'g0')).toEqual([1])
    hosts.host('d').afterRestore = () => Promise.resolve()
    await hosts.run(a.groups.drain('c', hosts.limit))
    expect(placesOn(a)).toEqual(['abd'])
  })

  it('continues from a snapshot of the list after all hosts have lost power', async () => {
    const { hosts, a } = await start('abcd')
    const names = await fill(hosts, 5, 'abc')
    a.groups.drain('c', hosts.limit).catch(ignore)
    await hosts.until(() => hosts.all.every((host) => movesOn(host) > 0))
    await hosts.run(Promise.all(hosts.all.map(({ listMember }) => listMember.replica.takeSnapshot())))
    for (const host of hosts.all) host.crash()
    await hosts.start()
    await hosts.until(() => a.list.relocations.of('c')?.end !== undefined)
    for (const name of names) expect(await hosts.read('d', name)).toEqual([1])
  })

  it('holds after a removal that was refused', async () => {
    const { hosts, a } = await start('abcd')
    await hosts.run(a.groups.drain('d', hosts.limit))
    const refuse = () => Promise.reject(new BalsaError('INVALID', 'refused'))
    await hosts.run(a.groups.removeHost('d', hosts.limit, refuse)).catch(ignore)
    expect(a.groups.placementOf('d').isDrained).toBe(true)
  })
})

describe('rebalance', () => {
  it('evens out the hosts, which nothing does by itself', async () => {
    const { hosts, a } = await start('abcde')
    await fill(hosts, 5, 'abc')
    await hosts.clock.advanceAsync(6000)
    expect(loadsOn(hosts, a)).toEqual({ a: 5, b: 5, c: 5, d: 0, e: 0 })
    await hosts.run(a.groups.rebalance(hosts.limit))
    expect({ loads: loadsOn(hosts, a), moves: movesOn(a) }).toEqual({ loads: { a: 3, b: 3, c: 3, d: 3, e: 3 }, moves: 0 })
  })

  it('spreads groups over the zones, and never gathers them for an even load', async () => {
    const { hosts, a } = await start('abcd', 'xxyz')
    await fill(hosts, 4, 'abc')
    await hosts.run(a.groups.rebalance(hosts.limit))
    expect(placesOn(a).toSorted()).toEqual(['acd', 'acd', 'bcd', 'bcd'])
  })

  it('undoes no later move while it waits for one of its own', async () => {
    const { hosts, a } = await start('abcd')
    await fill(hosts, 2, 'abc')
    const d = hosts.host('d')
    d.afterRestore = () => new Promise(() => undefined)
    await expect(hosts.run(a.groups.rebalance({ untilMs: hosts.clock.now() + 5000 }))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    for (const name of ['h', 'i', 'j']) await hosts.run(a.groups.create(name, { ...hosts.limit, hosts: ['a'] }))
    await hosts.clock.advanceAsync(10_000)
    expect(placesOn(a).slice(2)).toEqual(['a', 'a', 'a'])
  })

  it('leaves out a host on which a group fails, and says so', async () => {
    const { hosts, a } = await start('abcde')
    await fill(hosts, 4, 'abc')
    failInRestore(hosts.host('d'))
    await expect(hosts.run(a.groups.rebalance(hosts.limit))).rejects.toMatchObject({ code: 'ABORTED' })
    expect(loadsOn(hosts, a)).toEqual({ a: 3, b: 3, c: 3, d: 0, e: 3 })
  })
})

it('a drain and a rebalance leave out a group that has failed, and move the others', async () => {
  const { hosts, a } = await start('abcd')
  await hosts.run(a.groups.create('failed', { ...hosts.limit, hosts: ['a'] }))
  await hosts.write('a', 'failed', POISON).catch(ignore)
  await fill(hosts, 2, 'abc')
  await hosts.run(a.groups.rebalance(hosts.limit))
  await expect(hosts.run(a.groups.drain('a', hosts.limit))).rejects.toMatchObject({
    code: 'ABORTED',
    message: expect.stringContaining('"failed"'),
  })
  expect({ places: placesOn(a), moves: movesOn(a) }).toEqual({ places: ['a', 'bcd', 'bcd'], moves: 0 })
})

it('a rebalance fails if it has left out a group that should move, but does not serve', async () => {
  const { hosts, a } = await start('abc')
  for (const name of ['x', 'y']) {
    await hosts.run(a.groups.create(name, { ...hosts.limit, hosts: ['a'] }))
    await hosts.write('a', name, POISON).catch(ignore)
  }
  await expect(hosts.run(a.groups.rebalance(hosts.limit))).rejects.toMatchObject({
    code: 'ABORTED',
    message: expect.stringContaining('has not moved "x", "y"'),
  })
  await hosts.run(a.groups.delete('y', hosts.limit))
  await hosts.run(a.groups.rebalance(hosts.limit))
})

describe('resize', () => {
  it.each(['abc', 'abcd'])('removes the member that has failed from %s', async (on) => {
    const { hosts, a } = await start('abcd')
    await fill(hosts, 1, on)
    await hosts.write('b', 'g0', POISON).catch(ignore)
    await settle(hosts)
    await hosts.run(a.groups.resize('g0', { ...hosts.limit, replicas: on.length - 1 }))
    expect(placesOn(a)).toEqual([on.slice(1)])
  })

  it('removes the member on a host that is down before the one on a drained host', async () => {
    const { hosts, a } = await start('abc')
    await fill(hosts, 1, 'abc')
    await hosts.run(a.groups.drain('c', hosts.limit)).catch(ignore)
    await hosts.run(hosts.host('b').close())
    await hosts.run(a.groups.resize('g0', { ...hosts.limit, replicas: 2 }))
    expect(placesOn(a)).toEqual(['ac'])
  })

  it('grows and shrinks a group that serves', async () => {
    const { hosts, a } = await start('abcde')
    await fill(hosts, 1, 'a')
    const growing = a.groups.resize('g0', { ...hosts.limit, replicas: 5 })
    await hosts.write('a', 'g0', 2)
    await hosts.run(growing)
    expect({ onE: await hosts.read('e', 'g0'), voters: await votersOn(hosts, 'e') }).toEqual({ onE: [1, 2], voters: 5 })
    await hosts.run(a.groups.resize('g0', { ...hosts.limit, replicas: 1 }))
    const [last = ''] = placesOn(a)
    await hosts.write(last, 'g0', 3)
    const directories = await Promise.all(hosts.all.map(directoriesOn))
    expect({
      values: await hosts.read(last, 'g0'),
      voters: await votersOn(hosts, last),
      copies: directories.filter(Boolean).length,
    }).toEqual({
      values: [1, 2, 3],
      voters: 1,
      copies: 1,
    })
  })

  it('takes back a new member that fails, and reports the cause', async () => {
    const { hosts, a } = await start('abcd')
    await fill(hosts, 1, 'abc')
    failInRestore(hosts.host('d'))
    const growing = a.groups.resize('g0', { ...hosts.limit, replicas: 4 })
    await expect(hosts.run(growing)).rejects.toMatchObject({ code: 'ABORTED', cause: { code: 'STATE_MACHINE_FAILED' } })
    await settle(hosts)
    expect({ places: placesOn(a), onD: await directoriesOn(hosts.host('d')) }).toEqual({ places: ['abc'], onD: 0 })
  })

  it('removes the member on a host that is down first', async () => {
    const { hosts, a } = await start('abcd')
    await fill(hosts, 1, 'abcd')
    await hosts.run(hosts.host('b').close())
    await hosts.run(a.groups.resize('g0', { ...hosts.limit, replicas: 3 }))
    expect(placesOn(a)).toEqual(['acd'])
  })

  it('gives up no copy while the members that stay do not work', async () => {
    const { hosts, a } = await start('abc')
    await fill(hosts, 1, 'abc')
    const { id, votes = [] } = a.list.groups.get('g0') ?? {}
    const [staying, ...leaving] = votes.flat()
    // The member stops after `resize` has chosen to keep it, and before that choice is recorded.
    await hosts.run((await hosts.replica(staying?.host ?? '', 'g0')).close())
    const command = { type: 'resize', name: 'g0', id, size: 3, added: [], removed: leaving.map((member) => member.id) }
    await hosts.run(a.listMember.replica.propose(encodeJson(command)))
    await hosts.clock.advanceAsync(8000)
    expect(a.list.groups.get('g0')?.leaving).toHaveLength(2)
    expect(await Promise.all(hosts.all.map(directoriesOn))).toEqual([1, 1, 1])
  })
})
