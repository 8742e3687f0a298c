import type { AppliedCommand } from '@balsa/raft'
import { expect, it } from 'vitest'
import { testCluster } from './test-cluster.js'

const answering = (answer: (member: number) => unknown) => (member: number) => ({
  apply: (batch: readonly AppliedCommand[]) => batch.map(() => answer(member)),
  query: () => null,
  async *snapshot() {},
  restore: () => Promise.resolve(),
})

it.each<[string, (member: number) => unknown]>([
  ['a map', (member) => new Map([['by', member]])],
  ['a set', (member) => new Set([member])],
  ['a bigint', (member) => ({ by: BigInt(member) })],
  ['a date', (member) => new Date(member)],
  ['bytes', (member) => Uint8Array.of(member)],
  ['an error', (member) => new Error(`by ${member}`)],
  ['a ring', (member) => ((ring) => Object.assign(ring, { ring }))({ member })],
])('detects members that return different results (%s), with and without a state fingerprint', async (_, answer) => {
  const run = async (options: Parameters<typeof testCluster>[0]): Promise<void> => {
    const cluster = await testCluster(options)
    await cluster.propose(Uint8Array.of(1))
    await cluster.converge()
  }
  await run({ machine: answering(() => answer(1)) })
  await expect(run({ machine: answering(answer) })).rejects.toThrow('state-machine-safety')
  await expect(run({ machine: answering(answer), fingerprint: () => 'equal' })).rejects.toThrow('state-machine-safety')
})
