/** The start and the checks that the tests of hosts share. */
import type { FoundingState } from '../log/found-from-state.js'
import { chunksOf, type TestHost, TestHosts } from './hosts.test-support.js'
import type { GroupInfo } from './local-groups.js'

export const ABC: string[] = ['a', 'b', 'c']
export const ignore = (): void => undefined
export const backup = (): FoundingState => ({ index: 40, timeMs: 0, chunks: chunksOf(7, 8) })
export const listOn = (host: TestHost): Promise<GroupInfo[]> => host.groups.list({ stale: true, untilMs: 0 })
export const directoriesOn = async (host: TestHost): Promise<number> => new Set((await host.files()).map((path) => path.split('/')[3])).size

/** Starts hosts with the group g on a, b and c, which holds [1]. */
export async function withGroup(names = 'abc', seed = 1): Promise<{ hosts: TestHosts } & Record<'a' | 'b' | 'c' | 'd', TestHost>> {
  const hosts = await new TestHosts(names, seed).start()
  const [a, b, c, d] = hosts.all as [TestHost, TestHost, TestHost, TestHost]
  await hosts.run(a.groups.create('g', { ...hosts.limit, hosts: ABC }))
  await hosts.write('a', 'g', 1)
  await hosts.read('c', 'g')
  return { hosts, a, b, c, d }
}

/** Waits until every host is current, and nothing that the list records is left to do. */
export async function settle(hosts: TestHosts): Promise<void> {
  for (const { listMember } of hosts.all) await hosts.run(listMember.replica.waitFor('caught-up', hosts.limit))
  const isDone = ({ list }: TestHost): boolean =>
    list.retired.size + list.staged.size === 0 &&
    [...list.groups.values()].every(({ votes }) => votes.every((members) => members.length === 1 && members[0]?.incarnation !== 0))
  await hosts.until(() => hosts.all.every(isDone))
}
