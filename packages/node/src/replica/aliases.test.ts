import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../../../tests/support/ports.mjs'
import { replicate } from '../../../replicate/src/replicate.js'

async function program() {
  const dataDir = await mkdtemp(join(tmpdir(), 'balsa-aliases-'))
  onTestFinished(() => rm(dataDir, { recursive: true }))
  return { dataDir, version: 1, initial: { n: 0 }, commands: { add: (state: { n: number }) => ++state.n } }
}

it("takes the store's deadlineMs, and has its stopped and memberId", async () => {
  const [a, b] = await freePorts(2)
  const withoutQuorum = { id: 'a', members: { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` } }
  const counter = await replicate({ ...(await program()), ...withoutQuorum, deadlineMs: 10 })
  await expect(counter.commands.add()).rejects.toMatchObject({ code: 'DEADLINE' })
  const patient = () => ({ deadlineMs: Infinity, signal: AbortSignal.timeout(50) })
  await expect(counter.commandsWith(patient()).add()).rejects.toMatchObject({ code: 'ABORTED' })
  await expect(counter.read(({ n }) => n, patient())).rejects.toMatchObject({ code: 'ABORTED' })
  await expect(counter.read(({ n }) => n, { deadlineMs: 1, timeoutMs: 2 })).rejects.toMatchObject({ code: 'INVALID' })
  expect(counter.status().memberId).toBe(counter.status().id)
  await counter.close()
  expect(await counter.stopped).toBeNull()
})

it("takes the store's tuning options, unless an alias contradicts them", async () => {
  const options = { ...(await program()), deadlineMs: 9000, electionTimeoutMs: 40, maxLogBytes: 1000 }
  for (const alias of [{ timeoutMs: 1 }, { core: { electionTimeoutMs: 500 } }, { snapshots: { maxLogBytes: 1 } }])
    await expect(replicate({ ...options, ...alias })).rejects.toThrow(/is set twice/)
  const counter = await replicate(options)
  for (let count = 0; count < 50; count++) await counter.commands.add()
  await expect.poll(() => counter.status().snapshotIndex, { timeout: 10_000 }).toBeGreaterThan(0)
  await counter.close()
})
