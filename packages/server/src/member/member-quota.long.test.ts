import type { CommandResult } from '@balsa/machine/internal'
import { afterEach, expect, it } from 'vitest'
import type { Member } from './member.js'
import { eventually, MemberCluster } from './member-cluster.test-support.js'

const MIB = 1024 * 1024
let cluster: MemberCluster
afterEach(() => cluster.close())

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const start = async (quotaOf: (at: number) => number): Promise<void> => {
  cluster = await MemberCluster.start(3, (at) => ({ electionTimeoutMs: 2000, heartbeatIntervalMs: 200, quotaBackendBytes: quotaOf(at) }))
  await cluster.ready()
}
const untilMs = (): number => performance.now() + 20_000

const put = (member: Member, key: string): Promise<CommandResult> =>
  member.store.execute({ type: 'put', stamp: null, key: bytes(key), value: new Uint8Array(MIB / 2) }, { untilMs: untilMs() })
const refusalOf = (result: CommandResult): string | null => (result.type === 'refused' ? result.code : null)

/** Writes until NO_SPACE, and returns the number of accepted writes. */
async function fill(): Promise<number> {
  let taken = 0
  await eventually(async () => {
    const refusal = refusalOf(await put(cluster.leader(), `k${taken}`))
    if (refusal === null) taken += 1
    expect(taken).toBeLessThan(200)
    return refusal === 'NO_SPACE'
  })
  return taken
}

async function deleteAndCompact(): Promise<void> {
  const { store } = cluster.leader()
  const all = { type: 'delete', key: bytes('k'), rangeEnd: bytes('l'), previous: false } as const
  await store.execute({ type: 'txn', stamp: null, txn: { compares: [], success: [all], failure: [] } }, { untilMs: untilMs() })
  await store.execute({ type: 'compact', stamp: null, revision: store.revision() }, { untilMs: untilMs() })
}

const answers = async (member: Member): Promise<string> => (await fetch(`http://${member.clientAddress}/health`)).text()

it('enforces the quota on every member across a leader change, until keys are deleted and compacted', async () => {
  await start(() => 8 * MIB)
  const taken = await fill()
  expect(taken).toBeGreaterThan(8)
  for (const member of cluster.members) {
    expect(refusalOf(await put(member, 'again'))).toBe('NO_SPACE')
    await eventually(async () => (await answers(member)).includes('ALARM NOSPACE'))
  }
  const before = cluster.leader()
  await before.replica.transferLeadership()
  await eventually(() => cluster.members.some((member) => member !== before && member.status().role === 'leader'))
  // Writes are refused at once: the alarm is replicated, and the new leader knows its own data size.
  for (const member of cluster.members) expect(refusalOf(await put(member, 'again'))).toBe('NO_SPACE')
  expect(cluster.leader().status().keys).toBe(taken)
  await deleteAndCompact()
  await eventually(async () => refusalOf(await put(cluster.leader(), 'again')) === null)
  for (const member of cluster.members) await eventually(async () => (await answers(member)).includes('"health":"true"'))
}, 120_000)

it('refuses writes when only a follower has used up its quota', async () => {
  await start((at) => (at === 0 ? 4 * MIB : 0) || Number.POSITIVE_INFINITY)
  const small = cluster.members[0] ?? cluster.leader()
  if (small.status().role === 'leader') {
    await small.replica.transferLeadership()
    await eventually(() => cluster.members.some((member) => member !== small && member.status().role === 'leader'))
  }
  await fill()
  expect(small.status().role).not.toBe('leader')
  for (const member of cluster.members) expect(refusalOf(await put(member, 'again'))).toBe('NO_SPACE')
  await deleteAndCompact()
  await eventually(async () => refusalOf(await put(cluster.leader(), 'again')) === null)
}, 120_000)
