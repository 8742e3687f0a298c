/** A host judges only by a list that has caught up, and acts on what such a list says. */
import { describe, expect, it } from 'vitest'
import { readFile, replaceFile } from '../log/replace-file.js'
import { ABC, directoriesOn, ignore, listOn, settle, withGroup } from './group-fixtures.test-support.js'
import { type TestHost, TestHosts } from './hosts.test-support.js'

describe('a host with an older list', () => {
  it.each(['move', 'delete'])('reports no lost disk for a member that it has deleted in a %s', async (call) => {
    const { hosts, a, c } = await withGroup()
    await settle(hosts)
    const applied = await readFile(c.fileSystem, '/data/applied')
    await hosts.run(call === 'move' ? a.groups.move('g', { ...hosts.limit, from: 'c', to: 'c' }) : a.groups.delete('g', hosts.limit))
    c.crash(false)
    // This file is never synced, so a power cut undoes its last writes.
    await replaceFile(c.fileSystem, '/data', 'applied', applied)
    const unblock = hosts.network.addFilter(({ to }) => to !== c.id)
    await hosts.run(c.start())
    await hosts.clock.advanceAsync(2000)
    expect(await listOn(c)).toMatchObject([{ state: 'opening', error: null }])
    unblock()
    await settle(hosts)
    if (call === 'move') expect(await hosts.read('c', 'g')).toEqual([1])
    expect(c.errors).toEqual([])
  })

  it('ends the members of an old directory that the list has forgotten', async () => {
    const { hosts, a, c } = await withGroup()
    await settle(hosts)
    const old = c.fileSystem.fork()
    await hosts.run(a.groups.delete('g', hosts.limit))
    await settle(hosts)
    c.crash()
    c.fileSystem = old
    await hosts.run(c.start())
    await hosts.until(async () => (await directoriesOn(c)) === 0)
    expect(await listOn(c)).toEqual([])
  })

  it('keeps the groups that are newer than the list of a lone host', async () => {
    const hosts = await new TestHosts('a').start()
    const a = hosts.host('a')
    await hosts.run(a.groups.create('g', hosts.limit))
    const old = a.fileSystem.fork()
    await hosts.run(a.groups.create('h', hosts.limit))
    a.crash(false)
    for (const name of await old.list('/data')) await replaceFile(a.fileSystem, '/data', name, await readFile(old, `/data/${name}`))
    await hosts.run(a.start())
    await hosts.until(() => a.errors.length > 0)
    expect({ errors: a.errors, directories: await directoriesOn(a) }).toEqual({
      errors: [expect.stringContaining('is kept')],
      directories: 2,
    })
  })
})

describe('a new group', () => {
  it('is not placed by default on a host that has never started', async () => {
    const { hosts, a } = await withGroup()
    await hosts.add('d', a)
    await hosts.run(a.groups.create('h', hosts.limit))
    expect((await listOn(a))[1]?.hosts.toSorted()).toEqual(ABC)
  })

  it.each([
    [2, 'written'],
    [1, 'FEATURE_UNAVAILABLE'],
  ])('at machineVersion 2, beside a stopped host that has declared %i, is %s', async (declared, outcome) => {
    const hosts = new TestHosts('abc')
    const [a, , c] = hosts.all as [TestHost, TestHost, TestHost]
    for (const host of hosts.all) host.machineVersion = host === c ? declared : 2
    await hosts.start()
    await hosts.run(a.groups.create('before', hosts.limit))
    await hosts.clock.advanceAsync(2000)
    c.crash()
    await hosts.run(a.groups.create('after', hosts.limit))
    const written = hosts.write('a', 'after', 1).then(() => 'written')
    expect(await written.catch(({ code }: { code: string }) => code)).toBe(outcome)
  })
})

it('says where a group lives while the hosts have no majority, and waits only once', async () => {
  const { hosts, a, b, c, d } = await withGroup('abcdefg')
  await settle(hosts)
  for (const host of hosts.all) if (![a, b, d].includes(host)) host.crash()
  await hosts.clock.advanceAsync(5000)
  const elsewhere = { code: 'GROUP_ELSEWHERE', hint: expect.stringContaining(c.name) }
  await expect(hosts.replica('d', 'g')).rejects.toMatchObject(elsewhere)
  await expect(d.groups.group('g', hosts.limit)).rejects.toMatchObject(elsewhere)
  await hosts.write('a', 'g', 2)
})

it('spreads the leaders again after deletions', async () => {
  const hosts = await new TestHosts('abc').start()
  const a = hosts.host('a')
  await hosts.run(Promise.all('123456789'.split('').map((name) => a.groups.create(name, hosts.limit))))
  const others = (await listOn(a)).filter((group) => group.hosts[0] !== 'a')
  await hosts.run(Promise.all(others.map(({ name }) => a.groups.delete(name, hosts.limit))))
  const leaders = async () => (await listOn(a)).map(({ leader }) => leader ?? '?').sort()
  await hosts.until(async () => (await leaders()).join() === 'a,b,c').catch(ignore)
  expect(await leaders()).toEqual(ABC)
})

it('records nothing new in a list that one host holds at the previous version', async () => {
  const hosts = new TestHosts('abc')
  await hosts.run(Promise.all(hosts.all.map((host) => host.start(host.name === 'c' ? { maxClusterVersion: 8 } : {}))))
  const a = hosts.host('a')
  await hosts.run(a.groups.create('g', hosts.limit))
  await hosts.clock.advanceAsync(15_000)
  await hosts.write('c', 'g', 1)
  expect({ version: a.listMember.replica.status().machineVersion, declared: a.list.declarations.size }).toEqual({ declared: 0 })
})
