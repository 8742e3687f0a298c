import { expect, it } from 'vitest'
import { backup, directoriesOn, settle } from './group-fixtures.test-support.js'
import { encodeJson, FACTS_VERSION, GroupList } from './group-list.js'
import { TestHosts } from './hosts.test-support.js'

const WITHOUT_CONSENT = { replace: false, timeoutMs: 60_000 }

it.each([8, 9])('at cluster version %i, a restore without consent keeps a group that is created meanwhile', async (maxClusterVersion) => {
  const hosts = new TestHosts('abc')
  await hosts.run(Promise.all(hosts.all.map((host) => host.start({ maxClusterVersion }))))
  const [a, b] = [hosts.host('a'), hosts.host('b')]
  if (maxClusterVersion === 9) await hosts.until(() => a.list.declarations.size === 3)
  const [staged, created] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  a.afterRestore = () => {
    staged.resolve()
    return created.promise
  }
  const restoring = a.groups.restore('g', backup(), WITHOUT_CONSENT)
  await hosts.run(staged.promise)
  await hosts.run(b.groups.create('g', { ...hosts.limit, hosts: ['b'] }))
  await hosts.write('b', 'g', 1)
  created.resolve()
  await expect(hosts.run(restoring)).rejects.toMatchObject({ code: 'GROUP_EXISTS' })
  await settle(hosts)
  expect({ values: await hosts.read('b', 'g'), staged: await directoriesOn(a) }).toEqual({ values: [1], staged: 0 })

  await hosts.run(a.groups.restore('unused', backup(), WITHOUT_CONSENT))
  expect(await hosts.read('c', 'unused')).toEqual([7, 8])
})

it('keeps the command that checks the name from hosts that do not know it', () => {
  expect(new GroupList().commandVersion(encodeJson({ type: 'restoreNew' }))).toBe(FACTS_VERSION)
})
