import { afterAll, beforeAll, expect, it } from 'vitest'
import { type MemberCluster, readyCluster } from '../../../node/src/local-cluster.test-support.js'
import { run } from '../cli.test-support.js'

let source: MemberCluster
let target: MemberCluster

async function succeed(cluster: MemberCluster, line: string, stdin = ''): Promise<void> {
  const ran = await run(['--endpoints', cluster.endpoints.join(), '--timeout', '30s', ...line.split(' ')], { stdin })
  expect(ran.code, `${line}: ${ran.err}`).toBe(0)
}

beforeAll(async () => {
  source = await readyCluster(1)
  target = await readyCluster(1)
})

afterAll(() => Promise.all([source.close(), target.close()]))

it('names each right that a tenant lacks in the target, and migrates its prefix once it has them', async () => {
  await succeed(source, 'put app/a 1')
  for (const user of ['root', 'tenant']) await succeed(target, `user add ${user}`, 'secret\n')
  for (const line of ['user grant-role root root', 'role add app', 'user grant-role tenant app', 'auth enable']) await succeed(target, line)
  const grant = (right: string) => succeed(target, `role grant app ${right} --user root:secret`)
  const flags = '--to-user tenant:secret --prefix app/ --once --finish'.split(' ')
  const migrate = () => run(['migrate', '--from', source.endpoints.join(), '--to', target.endpoints.join(), ...flags])

  expect((await migrate()).err).toContain(`the target's user may not read the keys with the prefix "app/"`)
  await grant('readwrite --prefix app/')
  expect((await migrate()).err).toContain("the target's user may not read and write the key __balsa_migration__")
  await grant('read __balsa_migration__')
  expect((await migrate()).err).toContain("the target's user may not write both the migrated keys and the key __balsa_migration__")
  await grant('readwrite __balsa_migration__')
  expect(await migrate()).toMatchObject({ code: 0, out: expect.stringContaining('both are equal') })
})
