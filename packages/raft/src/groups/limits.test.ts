/** A host shows the groups that are in trouble, and bounds their number and its waits. */
import { expect, it } from 'vitest'
import { backup, directoriesOn, listOn, withGroup } from './group-fixtures.test-support.js'
import { TestHosts } from './hosts.test-support.js'

it('lists and logs a group that has lost two of three disks', async () => {
  const { hosts, a, b, c } = await withGroup('abcde')
  for (const host of [b, c]) host.crash()
  for (const host of [b, c]) {
    await hosts.replaceDisk(host, a)
    await hosts.run(host.start({ replaceLostDisk: true }))
    await hosts.run(a.listMember.replica.waitFor({ voter: host.name }, hosts.limit))
  }
  await hosts.clock.advanceAsync(20_000)
  expect(await listOn(a)).toMatchObject([{ state: 'no-majority', error: { message: expect.stringContaining('members on b, c') } }])
  expect(a.errors).toEqual(['groups have no majority: "g"'])
  expect((await hosts.replica('a', 'g')).query(null)).toEqual([1])
})

it('refuses a group beyond the limit of any of its hosts, before it is recorded', async () => {
  const hosts = new TestHosts('ab')
  const [a, b] = [hosts.host('a'), hosts.host('b')]
  await hosts.run(Promise.all([a.start(), b.start({ maxGroups: 2 })]))
  await hosts.until(() => a.list.declarations.size === 2)
  const results = await hosts.run(Promise.allSettled(['1', '2', '3'].map((name) => a.groups.create(name, hosts.limit))))
  const full = { code: 'NO_SPACE', message: 'the host b has 2 groups, and its limit is 2' }
  expect(results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))).toMatchObject([full])
  await hosts.run(a.groups.create('alone', { ...hosts.limit, hosts: ['a'] }))
  await expect(hosts.run(a.groups.move('alone', { ...hosts.limit, from: 'a', to: 'b' }))).rejects.toMatchObject(full)
  await expect(hosts.run(a.groups.restore('new', backup(), { timeoutMs: 9000 }))).rejects.toMatchObject(full)
  // A group that is there already needs no more room.
  await hosts.run(a.groups.move('1', { ...hosts.limit, from: 'b', to: 'b' }))
  await hosts.run(a.groups.restore('2', backup(), { timeoutMs: 9000 }))
  expect((await listOn(a)).map(({ name }) => name)).toEqual(['1', '2', 'alone'])
})

it.each(['delete', 'close'])('ends %s although an apply never settles, and names the group', async (call) => {
  const hosts = await new TestHosts('a').start()
  const a = hosts.host('a')
  await hosts.run(a.groups.create('stuck', hosts.limit))
  a.hangsInApply = true
  const proposed = (await hosts.replica('a', 'stuck')).propose(Uint8Array.of(1)).catch(({ code }: { code: string }) => code)
  await hosts.clock.advanceAsync(1000)
  await hosts.run(call === 'delete' ? a.groups.delete('stuck', hosts.limit) : a.groups.close())
  expect({ errors: a.errors, directories: await directoriesOn(a), proposed: await proposed }).toEqual({
    errors: [expect.stringContaining('the group "stuck" has not returned from apply')],
    directories: call === 'delete' ? 0 : 1,
    proposed: 'OUTCOME_UNKNOWN',
  })
})
