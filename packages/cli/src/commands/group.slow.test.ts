import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { NodeFileSystem } from '@balsa/host'
import type { GroupReport } from '@balsa/node/internal'
import { BalsaError, Replica } from '@balsa/raft'
import { expect, it, onTestFinished, vi } from 'vitest'
import { DiskSpace, Shortage } from '../../../raft/src/space/disk-space.js'
import { type LocalHosts, localHosts } from '../hosts/local-hosts.test-support.js'

const PATIENCE = { timeout: 60_000, interval: 100 }

async function shown({ balsactl }: LocalHosts, name: string): Promise<GroupReport> {
  return JSON.parse((await balsactl('group', 'show', name, '-o', 'json')).out) as GroupReport
}

const untilHealthy = ({ balsactl }: LocalHosts) =>
  vi.waitFor(async () => expect(await balsactl('group', 'list', '--unhealthy')).toMatchObject({ code: 0, out: '' }), PATIENCE)

it("lists groups as their members report them, also through a host that has none, and shows a group's files", async () => {
  const hosts = await localHosts(['a', 'b', 'c'])
  await hosts.on('a').create('acme', { hosts: ['b', 'c'] })
  await hosts.on('a').create('red\u001b[31m\n', { hosts: ['c'] })
  await untilHealthy(hosts)
  const { out } = await hosts.balsactl('group', 'list')
  expect(out).toMatch(/^acme\thealthy\t[bc]\t(b,c|c,b)\t\d+\t[1-9]\d+\t-\nred\S+\thealthy\tc\tc\t/)
  expect(out).not.toContain('\u001b')
  for (const { host, directory } of (await shown(hosts, 'acme')).members) {
    expect(directory).toContain(join(hosts.root, host))
    expect(existsSync(join(directory ?? '', 'machine'))).toBe(true)
  }
  expect(await hosts.balsactl('group', 'show', 'nothing')).toMatchObject({ code: 3, err: expect.stringContaining('GROUP_UNKNOWN') })
  expect(await hosts.balsactl('doctor')).toMatchObject({ code: 0, out: expect.stringContaining('2 of 2 groups are healthy') })
})

it("finds a member that has failed on another host, and doctor's command mends it", async () => {
  const hosts = await localHosts(['a', 'b', 'c'])
  await Promise.all([hosts.on('a').create("o'hara"), hosts.on('a').create('quiet')])
  await (await hosts.on('c').group("o'hara")).waitFor('caught-up')
  hosts.faults.failsOn = 'c'
  await hosts.count("o'hara")
  await vi.waitFor(async () => {
    const unhealthy = await hosts.balsactl('group', 'list', '--unhealthy')
    expect(unhealthy).toMatchObject({ code: 1, out: expect.stringMatching(/^o'hara\tdegraded\t.*\tc: failed\n$/) })
  }, PATIENCE)
  const { code, out } = await hosts.balsactl('doctor')
  expect(code).toBe(1)
  expect(out).toContain('this machine is broken')
  expect(out).toContain(String.raw`balsactl group move 'o'\''hara' --from c --to c`)
  delete hosts.faults.failsOn
  expect(await hosts.balsactl('group', 'move', "o'hara", '--from', 'c', '--to', 'c')).toMatchObject({ code: 0 })
  await untilHealthy(hosts)
})

it('shows a member whose apply hangs as stalled, with its lag', async () => {
  const hosts = await localHosts(['a', 'b', 'c'])
  await hosts.on('a').create('acme')
  await untilHealthy(hosts)
  const { promise: until, resolve } = Promise.withResolvers<void>()
  const on = (await shown(hosts, 'acme')).leader === 'c' ? 'b' : 'c'
  hosts.faults.hangs = { on, until }
  await hosts.count('acme')
  await vi.waitFor(async () => {
    const { state, members } = await shown(hosts, 'acme')
    const member = members.find(({ host }) => host === on)
    expect({ state, member: member?.state }).toEqual({ state: 'degraded', member: 'stalled' })
    expect(member?.lag).toBeGreaterThan(0)
  }, PATIENCE)
  resolve()
  await untilHealthy(hosts)
})

it('reports without a majority of the hosts, and then saves a backup only with --stale', async () => {
  const hosts = await localHosts(['a', 'b', 'c'])
  await hosts.on('a').create('acme')
  await hosts.count('acme')
  await Promise.all([hosts.on('b').close(), hosts.on('c').close()])
  await vi.waitFor(async () => expect((await hosts.on('a').list({ stale: true }))[0]?.state).toBe('no-majority'), PATIENCE)
  const { code, out, err } = await hosts.balsactl('group', 'list')
  expect({ code, out }).toEqual({ code: 0, out: expect.stringMatching(/^acme\tunavailable\t-\t/) })
  expect(err).toMatch(/the hosts have no majority.*\n.*the host b .* does not respond/)
  expect((await hosts.balsactl('doctor')).out).toContain('balsactl group restore acme FILE --replace --hosts HOSTS')
  const backup = ['group', 'backup', join(hosts.root, 'saved'), '--timeout', '2s']
  expect(await hosts.balsactl(...backup)).toMatchObject({ code: 1, out: '', err: expect.stringContaining('--stale') })
  expect(await hosts.balsactl(...backup, '--stale')).toMatchObject({ code: 0, out: expect.stringContaining('acme.backup') })
})

it('resizes, drains, undrains and rebalances, and removes the host that it has asked', async () => {
  const hosts = await localHosts(['a', 'b', 'c'])
  const { balsactl } = hosts
  await hosts.on('a').create('acme', { hosts: ['a'] })
  expect(await balsactl('group', 'resize', 'acme', 'two')).toMatchObject({ code: 2 })
  expect(await balsactl('group', 'resize', 'acme', '2')).toMatchObject({ code: 0 })
  expect(await balsactl('host', 'remove', 'a')).toMatchObject({ code: 1, err: expect.stringContaining('still has a member') })
  expect(await balsactl('host', 'drain', 'x')).toMatchObject({ code: 3, err: expect.stringContaining('The hosts are a, b, c') })
  expect(await balsactl('host', 'drain', 'a')).toMatchObject({ code: 0 })
  expect((await balsactl('host', 'list')).out).toMatch(/^a\t\S+\t-\t0\t0\t\S+\tup,drained\n/)
  expect(await balsactl('host', 'undrain', 'a')).toMatchObject({ code: 0 })
  expect(await balsactl('group', 'rebalance')).toMatchObject({ code: 0 })
  expect(new Set((await shown(hosts, 'acme')).hosts)).toEqual(new Set(['b', 'c']))
  expect(await balsactl('host', 'remove', 'a')).toMatchObject({ code: 0, out: 'Removed a.\n' })
  expect(await hosts.on('a').closed).toMatchObject({ code: 'REMOVED' })
})

it('exits with 6 if a recorded move outlasts --wait', async () => {
  const hosts = await localHosts(['a', 'b', 'c'])
  await hosts.on('a').create('acme', { hosts: ['a'] })
  await hosts.on('c').close()
  await hosts.on('a').list()
  const { code, err } = await hosts.balsactl('group', 'move', 'acme', '--from', 'a', '--to', 'c', '--wait', '3s')
  expect({ code, err }).toEqual({ code: 6, err: expect.stringMatching(/is recorded, but has not finished.*\nNext: .* group list\n/) })
})

it.each(['disk-full', 'no-descriptors'])('shows a member that is short of a resource as %s, and still saves its backup', async (state) => {
  const hosts = await localHosts(['a'])
  await hosts.on('a').create('acme')
  await untilHealthy(hosts)
  const isFull = vi.spyOn(Shortage.prototype, 'isFull', 'get').mockImplementation(function (this: Shortage) {
    return this instanceof DiskSpace === (state === 'disk-full')
  })
  onTestFinished(() => isFull.mockRestore())
  const out = expect.stringMatching(`^acme\tdegraded\t.*\ta: ${state}\n$`)
  expect(await hosts.balsactl('group', 'list', '--unhealthy')).toMatchObject({ code: 1, out })
  expect(await hosts.balsactl('doctor')).toMatchObject({ code: 1, out: expect.stringContaining('On a: ') })
  expect(await hosts.balsactl('group', 'backup', hosts.root)).toMatchObject({ code: 0 })
  isFull.mockRestore()
  await untilHealthy(hosts)
})

it.each(['DISK_FULL', 'IO_ERROR'] as const)('gives the advice of %s for a member that cannot open, not a restore', async (code) => {
  const hosts = await localHosts(['a'])
  const { open } = NodeFileSystem.prototype
  const refusing = vi.spyOn(NodeFileSystem.prototype, 'open').mockImplementation(async function (this: NodeFileSystem, path, mode) {
    if (path.startsWith(join(hosts.root, 'a', 'groups'))) throw new BalsaError(code, `open ${path}`, { hint: 'End the shortage.' })
    return open.call(this, path, mode)
  })
  onTestFinished(() => refusing.mockRestore())
  await expect(hosts.on('a').create('acme')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(await hosts.balsactl('doctor')).toMatchObject({ code: 1, out: expect.stringContaining('Next: On a: End the shortage.') })
})

it('shows a follower that knows its leader, but whose commit index stays low, as behind', async () => {
  const hosts = await localHosts(['a', 'b', 'c'])
  await hosts.on('a').create('acme')
  await untilHealthy(hosts)
  const on = (await shown(hosts, 'acme')).leader === 'c' ? 'b' : 'c'
  const { id, commitIndex } = (await hosts.on(on).group('acme')).status()
  await hosts.count('acme')
  const { status } = Replica.prototype
  const frozen = vi.spyOn(Replica.prototype, 'status').mockImplementation(function (this: Replica) {
    return { ...status.call(this), ...(this.id === id && { commitIndex, appliedIndex: commitIndex }) }
  })
  onTestFinished(() => frozen.mockRestore())
  const out = expect.stringMatching(`^acme\tdegraded\t.*\t${on}: behind\n$`)
  expect(await hosts.balsactl('group', 'list', '--unhealthy')).toMatchObject({ code: 1, out })
  frozen.mockRestore()
  await untilHealthy(hosts)
})
