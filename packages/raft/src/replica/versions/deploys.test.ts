/** Deploys new programs on a running group, one member at a time. */
import { describe, expect, it, vi } from 'vitest'
import type { AppliedCommand } from '../../ports/state-machine.js'
import { DiskWordList } from '../disk-word-list.test-support.js'
import { PeerCalls } from '../peers/peer-calls.js'
import { type TestMember, TestReplicas } from '../replicas.test-support.js'
import { decodeSessionCommand, EXACTLY_ONCE_TAG, splitSnapshot } from '../sessions/session-format.js'
import { SessionTable } from '../sessions/session-table.js'
import { concatenated } from '../snapshots/snapshot-capture.js'
import { bytesOf, textOf, WordList } from '../word-list.test-support.js'
import { versionMark } from './machine-version.js'

type Program = (machine: WordList) => object
type Options = Parameters<TestReplicas['restart']>[1]

/** The first release knows no command that begins with "new", and answers it as malformed. */
const FIRST: Program = (machine) => {
  const apply = machine.apply.bind(machine)
  const known = (entry: AppliedCommand) => (textOf(entry.command).startsWith('new') ? { ...entry, command: bytesOf('malformed') } : entry)
  return { apply: (batch: readonly AppliedCommand[]) => apply(batch.map(known)) }
}
const SECOND: Program = () => ({ machineVersion: 2, commandVersion: (command: Uint8Array) => (textOf(command).startsWith('new') ? 2 : 1) })
const UNVERSIONED: Program = () => ({})
const withFingerprint =
  (program: Program, prefix = ''): Program =>
  (machine) => ({ ...program(machine), stateFingerprint: () => prefix + machine.words.join() })

async function open(first: Program, options: Options = {}, isOnDisk = false) {
  const programs = new Map<number, Program>()
  const newMachine = async (id: number, fileSystem: TestMember['fileSystem']): Promise<WordList> => {
    const machine = isOnDisk ? await DiskWordList.open(fileSystem, 'in apply') : new WordList()
    return Object.assign(machine, (programs.get(id) ?? first)(machine))
  }
  const settings = { forwarding: true, divergenceCheckMs: 2000, snapshots: { trailingEntries: 0 }, ...options }
  const cluster = await TestReplicas.open(3, settings, { newMachine })
  const [a, b, c] = cluster.members as [TestMember, TestMember, TestMember]
  const deploy = async (member: TestMember, program: Program, given: Options = {}): Promise<void> => {
    programs.set(member.id, program)
    if (member.alive) await cluster.crash(member)
    await cluster.restart(member, given)
  }
  const propose = async (member: TestMember, word: string) => {
    await cluster.run(member.replica.waitFor('caught-up'))
    return cluster.run(member.replica.propose(bytesOf(word)))
  }
  const allHave = (...words: string[]) => cluster.until(() => cluster.alive.every(({ machine }) => machine.words.join() === words.join()))
  await cluster.leader()
  return { cluster, a, b, c, deploy, propose, allHave }
}

/** The error that stops a member, at its start or later. */
const stopOf = (cluster: TestReplicas, member: TestMember, start: Promise<void>): Promise<unknown> =>
  start.then(
    () => cluster.run(member.replica.closed),
    (error: unknown) => error,
  )

describe.each([
  { isOnDisk: false, exactlyOnce: false },
  { isOnDisk: false, exactlyOnce: true },
  { isOnDisk: true, exactlyOnce: false },
  { isOnDisk: true, exactlyOnce: true },
])('machineVersion (%o)', ({ isOnDisk, exactlyOnce }) => {
  it('refuses a new command until every member has it, and lets old commands through', async () => {
    const { cluster, a, b, c, deploy, propose, allHave } = await open(FIRST, { exactlyOnce }, isOnDisk)
    for (const member of [a, b]) await deploy(member, SECOND)
    await expect(propose(a, 'new1')).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE', message: expect.stringMatching(/2, .* has 1$/) })
    await expect(cluster.run(a.replica.start(bytesOf('new1')))).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
    await propose(a, 'old')
    await deploy(c, SECOND)
    expect(await propose(a, 'new2')).toMatchObject({ result: 2 })
    await allHave('old', 'new2')
    await cluster.close()
  })

  it.each(['its log', 'its snapshot', 'a compaction', 'a transfer'])('stops an old program that meets it in %s', async (source) => {
    const { cluster, a, c, deploy, propose, allHave } = await open(SECOND, { exactlyOnce }, isOnDisk)
    await propose(a, 'new1')
    await cluster.until(() => c.machine.words.includes('new1'))
    c.machine.wants = source === 'a compaction'
    await propose(a, 'new2')
    await cluster.clock.advanceAsync(200)
    if (source === 'its snapshot') await cluster.run(c.replica.takeSnapshot())
    let old = c
    let start: Promise<void>
    if (source === 'a transfer') {
      const leader = await cluster.leader()
      await cluster.run(leader.replica.takeSnapshot())
      old = await cluster.join(4, { stateMachine: new WordList() })
      const member = { id: old.id, name: 'm4', address: 'm4', clientAddress: '' }
      start = cluster.run(leader.replica.changeMembership([{ type: 'add', member, promote: false, witness: false }])).then(() => undefined)
    } else start = deploy(c, FIRST)
    expect(await stopOf(cluster, old, start)).toMatchObject({ code: 'NEWER_VERSION', message: expect.stringContaining('machineVersion 2') })
    expect(old.machine.words).not.toContain('malformed')
    if (old === c) {
      await deploy(c, SECOND)
      await allHave('new1', 'new2')
    }
    await cluster.close()
  })
})

describe('machineVersion', () => {
  it('holds back every command of a program without commandVersion', async () => {
    const { cluster, a, b, deploy, propose } = await open(FIRST)
    await deploy(a, () => ({ machineVersion: 2 }))
    await expect(propose(a, 'new')).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
    expect(await propose(b, 'old')).toMatchObject({ result: 1 })
    await cluster.close()
  })

  it('is raised without a command, so that a later outage of a member refuses nothing', async () => {
    const { cluster, a, b, c, deploy, propose } = await open(SECOND)
    await cluster.until(() => a.replica.status().machineVersion === 2 && b.replica.status().machineVersion === 2)
    await deploy(a, SECOND)
    await cluster.crash(c)
    expect(await propose(a, 'new')).toMatchObject({ result: 1 })
    await cluster.close()
  })

  it('waits for a member that is down', async () => {
    const { cluster, a, b, c, deploy, propose } = await open(FIRST)
    for (const member of [a, b]) await deploy(member, SECOND)
    await expect(propose(a, 'new')).rejects.toThrow(/has 1/)
    await cluster.crash(c)
    await expect(propose(a, 'new')).rejects.toThrow(/does not respond/)
    await cluster.close()
  })

  it.each([
    [() => 2, /from 1 to machineVersion, which is 1/],
    [() => JSON.parse('{'), /has refused the command/],
  ])('refuses a command whose version is not valid (%#)', async (commandVersion, message) => {
    const { cluster, a, propose } = await open(() => ({ commandVersion }))
    await expect(propose(a, 'new')).rejects.toMatchObject({ code: 'INVALID', message: expect.stringMatching(message) })
    await cluster.close()
  })

  it.each(['2', 0, 1.5])('must be a whole number, not %j', async (machineVersion) => {
    await expect(open(() => ({ machineVersion }))).rejects.toMatchObject({ code: 'CONFIG' })
  })

  it('has a mark that a release without marks reads neither as a command nor as a snapshot', async () => {
    const mark = versionMark(2)
    expect(() => decodeSessionCommand(EXACTLY_ONCE_TAG, mark)).toThrow(/malformed/)
    const { table } = await splitSnapshot(EXACTLY_ONCE_TAG, concatenated([mark]))
    expect(() => SessionTable.decode(table as Uint8Array, null)).toThrow(/malformed/)
  })
})

describe('stateFingerprint', () => {
  it.each([false, true])('stops the member that a deploy without machineVersion has split off (on disk: %s)', async (isOnDisk) => {
    const { cluster, a, b, c, deploy, propose } = await open(withFingerprint(FIRST), {}, isOnDisk)
    for (const member of [a, b]) await deploy(member, withFingerprint(UNVERSIONED))
    const verdicts: string[] = []
    a.replica.on('divergence', ({ suspect }) => verdicts.push(suspect))
    await propose(a, 'new')
    expect(await cluster.run(c.replica.closed)).toMatchObject({ code: 'CORRUPT', message: expect.stringContaining('the state differs') })
    expect(c.machine.words).toEqual(['malformed'])
    expect(verdicts).not.toContain('this')
    await cluster.run(c.lifecycle.stopped)
    await expect(deploy(c, withFingerprint(UNVERSIONED))).rejects.toThrow(/has diverged/)
    expect(await propose(b, 'more')).toMatchObject({ result: 2 })
    await cluster.close()
  })

  it('stops nobody if there is no majority', async () => {
    const { cluster, a, propose } = await open(withFingerprint(UNVERSIONED))
    for (const { machine, id } of cluster.members) machine.words.push(`own${id}`)
    const verdicts: string[] = []
    a.replica.on('divergence', ({ suspect }) => verdicts.push(suspect))
    await propose(a, 'word')
    await cluster.clock.advanceAsync(8000)
    expect(verdicts).toEqual(['unknown'])
    for (const { replica } of cluster.members) expect(replica.status().state).toBe('running')
    await cluster.close()
  })

  it('is not compared between versions, and may be missing on a member', async () => {
    const { cluster, a, b, c, deploy, propose, allHave } = await open(withFingerprint(FIRST))
    await deploy(a, withFingerprint(SECOND, 'another format'))
    await propose(a, 'one')
    await cluster.clock.advanceAsync(6000)
    await deploy(b, FIRST)
    await propose(c, 'two')
    await cluster.clock.advanceAsync(6000)
    await allHave('one', 'two')
    for (const { replica } of cluster.members) expect(replica.status().state).toBe('running')
    await cluster.close()
  })

  it('costs an idle group no entry, fingerprint or message', async () => {
    const stateFingerprint = vi.fn(() => Promise.resolve('equal'))
    const { cluster, a, propose } = await open(() => ({ stateFingerprint }))
    const { index } = await propose(a, 'word')
    await cluster.clock.advanceAsync(5000)
    const calls = vi.spyOn(PeerCalls.prototype, 'call')
    await cluster.clock.advanceAsync(10_000)
    expect(calls).not.toHaveBeenCalled()
    calls.mockRestore()
    expect(stateFingerprint).toHaveBeenCalledTimes(3)
    expect(a.replica.status().lastIndex).toBe(index + 1)
    await cluster.close()
  })

  it('reports its own failure, and keeps the member running', async () => {
    const { cluster, a, propose } = await open(() => ({ stateFingerprint: () => undefined }))
    const reported = new Promise((resolve) => a.replica.on('divergence', ({ text }) => resolve(text)))
    await propose(a, 'word')
    expect(await cluster.run(reported)).toContain('must return a string')
    expect(await propose(a, 'more')).toMatchObject({ result: 2 })
    await cluster.close()
  })
})
