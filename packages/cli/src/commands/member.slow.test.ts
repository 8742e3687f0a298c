import { rm } from 'node:fs/promises'
import { Socket } from 'node:net'
import { join } from 'node:path'
import type { MembersView } from '@balsa/kv'
import { Member } from '@balsa/server'
import { parseConfig } from '@balsa/server/internal'
import { freePorts } from 'test-ports'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { startingPoint } from '../../../balsa/src/daemon/starting-point.js'
import { type MemberCluster, readyCluster, temporaryDirectory } from '../../../node/src/local-cluster.test-support.js'
import { run } from '../cli.test-support.js'
import { joinFlag, quorumText, usualClientAddress } from '../membership.js'

let cluster: MemberCluster
let directory: string
let endpoints: string
const extra: Member[] = []

beforeAll(async () => {
  cluster = await readyCluster(3)
  endpoints = cluster.endpoints.join(',')
  directory = await temporaryDirectory()
})
afterAll(async () => {
  await Promise.all(extra.map((member) => member.close()))
  await cluster.close()
  await rm(directory, { recursive: true, force: true })
})

const balsactl = (...args: readonly string[]) => run(['--endpoints', endpoints, '--timeout', '20s', ...args])
const listed = async () =>
  JSON.parse((await balsactl('member', 'list', '-o', 'json')).out) as { leaderId: string; members: Record<string, unknown>[] }
const memberNamed = async (name: string) => (await listed()).members.find((member) => member['name'] === name)

/** Starts a member in this process from a printed `balsad` command. */
async function startFromCommand(command: string, folder: string): Promise<Member> {
  const [program, ...words] = command.trim().split(' ')
  expect(program).toBe('balsad')
  const dataDir = join(directory, folder)
  const flags = words.map((word, at) => (words[at - 1] === '--data-dir' ? dataDir : word))
  const config = parseConfig([...flags, '--heartbeat-interval=100', '--election-timeout=1000'], {})
  const logger = { info: () => undefined, warn: () => undefined }
  const member = await Member.start({ ...config, ...(await startingPoint(config, { logger })) })
  extra.push(member)
  return member
}

async function addresses(): Promise<{ readonly peer: string; readonly client: string }> {
  const [peer = 0, client = 0] = await freePorts(2)
  return { peer: `127.0.0.1:${peer}`, client: `127.0.0.1:${client}` }
}

/** Makes connections to `host` hang, without sending any packet, until the test ends. */
function blackhole(host: string): void {
  const connect = Reflect.get(Socket.prototype, 'connect')
  const spy = vi.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket, ...args: unknown[]) {
    return (args.flat()[0] as { host?: string }).host === host ? this : (Reflect.apply(connect, this, args) as Socket)
  })
  onTestFinished(() => spy.mockRestore())
}

describe('member commands', () => {
  it('add prints the command that starts the new member, which becomes a voter, and remove stops it', async () => {
    const { peer, client } = await addresses()
    const added = await balsactl('member', 'add', 'n4', `http://${peer}`, '--client', client, '--no-wait')
    expect(added).toMatchObject({
      code: 0,
      err: expect.stringMatching(/n4 joins as a learner .* 4 voters, quorum 3, 1 may fail/),
    })
    expect(await memberNamed('n4')).toMatchObject({ role: 'learner', stage: 'joining', address: peer })
    // Repeating the call prints the same command again.
    const again = await balsactl('member', 'add', 'n4', `http://${peer}`, '--client', client, '--no-wait')
    expect(again).toMatchObject({ code: 0, out: added.out, err: expect.stringMatching(/n4 \([0-9a-f]{12}\) was already added/) })
    const member = await startFromCommand(added.out, 'n4')
    await member.whenReady()
    await expect.poll(async () => (await memberNamed('n4'))?.['role'], { timeout: 30_000 }).toBe('voter')
    // Repeating it after the promotion reports success and prints no start command.
    const late = await balsactl('member', 'add', 'n4', `http://${peer}`, '--client', client)
    expect(late, late.err).toMatchObject({ code: 0, out: 'n4 is a voter now\n' })
    expect((await balsactl('put', 'k', 'v')).code).toBe(0)
    expect((await balsactl('status', '-o', 'table')).out).toContain('n4')
    const removed = await balsactl('member', 'remove', 'n4')
    expect(removed).toMatchObject({ code: 0, out: expect.stringMatching(/^n4 \([0-9a-f]{12}\) is removed/) })
    expect(await member.stopped).toMatchObject({ code: 'REMOVED', family: 'fatal' })
  })

  it('warns that a remote member cannot reach loopback addresses, and prefers other addresses for --join', async () => {
    blackhole('10.0.0.4')
    const added = await balsactl('member', 'add', 'far', 'http://10.0.0.4:2380', '--no-wait')
    expect(added).toMatchObject({ code: 0, err: expect.stringMatching(/Warning: other machines cannot reach n1 \(127\.0\.0\.1:\d+\), n2/) })
    expect(added.out).toBe(
      `balsad --name far --data-dir far.balsa --listen-peer-urls http://10.0.0.4:2380 --listen-client-urls http://10.0.0.4:2379 --join ${endpoints} --insecure\n`,
    )
    expect(await balsactl('member', 'remove', 'far')).toMatchObject({ code: 0 })
    const view = (await listed()) as unknown as MembersView
    expect(joinFlag(view, ['127.0.0.1:1', '10.0.0.1:2379'], '10.0.0.4:2380')).toBe('--join 10.0.0.1:2379')
    expect(joinFlag(view, ['10.0.0.1:2379'], '127.0.0.1:2380')).toBe(`--join ${endpoints}`)
  })

  it('picks a client port that no other member on the same host uses', () => {
    const others = [2379, 2380, 2381].map((port) => ({ address: `127.0.0.1:${port}`, clientAddress: `127.0.0.1:${port - 10}` }))
    expect(usualClientAddress('127.0.0.1:2382', others)).toBe('127.0.0.1:2378')
    expect(usualClientAddress('10.0.0.4:2382', others)).toBe('10.0.0.4:2381')
  })

  it('replace swaps in a new member for one that the cluster rejects because its disk was wiped', async () => {
    const [, , third] = cluster.members
    const config = cluster.configs[2]
    if (third === undefined || config === undefined) throw new Error('no third member')
    const before = (await memberNamed('n3'))?.['id']
    await third.close()
    await rm(config.dataDir, { recursive: true, force: true })
    const wiped = await Member.start(config)
    expect(await wiped.stopped).toMatchObject({ code: 'DISK_REPLACED', family: 'fatal', hint: expect.stringMatching(/member replace n3/) })
    await wiped.close()
    const replacing = balsactl('member', 'replace', 'n3', '--wait', '60s')
    await expect.poll(async () => (await listed()).members.length, { timeout: 30_000 }).toBe(4)
    // `run` returns the output only at the end, so the test builds the printed command itself.
    const command = `balsad --name n3 --data-dir n3 --listen-peer-urls http://${config.advertisePeer} --listen-client-urls http://${config.advertiseClient} --join ${cluster.endpoints[0]}`
    await startFromCommand(command, 'n3-new')
    const replaced = await replacing
    expect(replaced, replaced.err).toMatchObject({ code: 0, out: expect.stringMatching(/has replaced/) })
    expect(replaced.out).toContain(`--listen-peer-urls http://${config.advertisePeer}`)
    const after = (await memberNamed('n3'))?.['id']
    expect(after).not.toBe(before)
    // Repeating the call afterwards must not replace the new member, which runs at the same address.
    const late = await balsactl('member', 'replace', 'n3', '--no-wait')
    expect(late).toMatchObject({ code: 1, err: expect.stringMatching(/n3 \([0-9a-f]{12}\) is still running [^]*nothing more is needed/) })
    expect((await listed()).members).toHaveLength(3)
  })

  it('repeating add for a learner prints the start command again with --learner, and fails without it', async () => {
    const { peer } = await addresses()
    const first = await balsactl('member', 'add', 'copy', peer, '--learner', '--no-wait')
    expect(await balsactl('member', 'add', 'copy', peer, '--learner', '--no-wait')).toMatchObject({ code: 0, out: first.out })
    expect(await balsactl('member', 'add', 'copy', peer, '--no-wait')).toMatchObject({
      code: 1,
      err: expect.stringContaining('MEMBER_EXISTS'),
    })
    expect(await balsactl('member', 'remove', 'copy')).toMatchObject({ code: 0 })
  })

  it('add --learner is refused for a member that is joining as a voter', async () => {
    const { peer } = await addresses()
    expect(await balsactl('member', 'add', 'soon', peer, '--no-wait')).toMatchObject({ code: 0 })
    const asLearner = await balsactl('member', 'add', 'soon', peer, '--learner', '--no-wait')
    expect(await balsactl('member', 'remove', 'soon')).toMatchObject({ code: 0 })
    expect(asLearner).toMatchObject({ code: 1, err: expect.stringContaining('MEMBER_EXISTS') })
  })

  it('repeating replace resumes the replacement, and a different address is refused while it is pending', async () => {
    const first = await balsactl('member', 'replace', 'n3', '--no-wait', '--force')
    const again = await balsactl('member', 'replace', 'n3', '--no-wait')
    expect(again).toMatchObject({
      code: 0,
      out: first.out,
      err: expect.stringMatching(/is already replacing n3 \([0-9a-f]{12}\)/),
    })
    expect((await listed()).members).toHaveLength(4)
    const other = await balsactl('member', 'replace', 'n3', '--peer', '127.0.0.1:1', '--no-wait')
    const undo = /Cancel that replacement first: balsactl (member remove [0-9a-f]{12})/.exec(other.err)?.[1]
    expect(other, other.err).toMatchObject({ code: 1, err: expect.stringContaining('MEMBERSHIP_PENDING') })
    expect(await balsactl(...(undo ?? '').split(' '))).toMatchObject({ code: 0 })
    expect((await listed()).members).toHaveLength(3)
  })

  it('transfer-leader moves leadership to a named voter, or picks one', async () => {
    const { leaderId } = await listed()
    const other = (await listed()).members.find((member) => member['id'] !== leaderId)
    const moved = await balsactl('transfer-leader', String(other?.['name']))
    expect(moved).toMatchObject({ code: 0, out: `${String(other?.['name'])} (${String(other?.['id'])}) leads\n` })
    expect((await balsactl('transfer-leader', '-o', 'json')).code).toBe(0)
    expect((await listed()).leaderId).not.toBe(other?.['id'])
  })

  it('demote turns a voter into a learner, and promote reverses it', async () => {
    const { leaderId, members } = await listed()
    const name = String(members.find((member) => member['id'] !== leaderId)?.['name'])
    expect(await balsactl('member', 'demote', name)).toMatchObject({ code: 0, out: `${name} is a learner now\n` })
    const status = await balsactl('status', '-o', 'table')
    expect(status.out).toMatch(new RegExp(`${name} .* learner `))
    expect(await balsactl('member', 'replace', name)).toMatchObject({
      code: 1,
      err: expect.stringMatching(new RegExp(`Next: balsactl member remove [0-9a-f]{12} && balsactl member add ${name} [0-9.:]+ --learner`)),
    })
    expect(await balsactl('member', 'promote', name)).toMatchObject({ code: 0, out: `${name} is a voter now\n` })
  })

  it('rejects an invalid membership change before printing its plan', async () => {
    const { leaderId, members } = await listed()
    const { name, id } = members.find((member) => member['id'] !== leaderId) ?? {}
    const refusal = (command: string, reason: string): object => ({
      code: 1,
      out: '',
      err: `balsactl member ${command}: INVALID: ${reason}\nNext: balsactl member list shows who votes.\n`,
    })
    expect(await balsactl('member', 'promote', String(name))).toMatchObject(refusal('promote', `${name} (${id}) is a voter already`))
    const { peer } = await addresses()
    expect(await balsactl('member', 'add', 'w', peer, '--witness', '--no-wait')).toMatchObject({ code: 0 })
    const reason = expect.stringMatching(/is a witness and cannot become a learner: remove it instead/)
    expect(await balsactl('member', 'demote', 'w')).toMatchObject({ code: 1, err: reason })
    expect(await balsactl('member', 'remove', 'w')).toMatchObject({ code: 0 })
    const alone = await readyCluster(1)
    for (const command of ['demote', 'remove'])
      expect(await run(['--endpoints', alone.endpoints.join(), 'member', command, 'n1'])).toMatchObject(
        refusal(command, 'the cluster would have no voters left'),
      )
    await alone.close()
  })

  it('promote reports why the learner is not ready, not the error of the last endpoint tried', async () => {
    const { peer } = await addresses()
    expect(await balsactl('member', 'add', 'late', peer, '--learner', '--no-wait')).toMatchObject({ code: 0 })
    const promote = () => run(['--endpoints', endpoints, '--timeout', '1s', 'member', 'promote', 'late', '--no-wait'])
    // Retry until the timeout expires between requests. If it expires during a request, the error is an unknown outcome instead.
    await expect
      .poll(promote, { timeout: 20_000 })
      .toMatchObject({ code: 4, err: expect.stringMatching(/DEADLINE: late (?:is not responding|is catching up)/) })
    expect(await balsactl('member', 'remove', 'late')).toMatchObject({ code: 0 })
  })

  it('lists the members for an unknown name, accepts IDs, and rejects duplicates and invalid arguments', async () => {
    expect(await balsactl('member', 'remove', 'n9')).toMatchObject({
      code: 3,
      err: expect.stringMatching(/MEMBER_UNKNOWN: the cluster has no member n9, only n1, n2, n3/),
    })
    expect(await balsactl('member', 'add', 'n1', '127.0.0.1:1')).toMatchObject({ code: 1, err: expect.stringContaining('MEMBER_EXISTS') })
    expect(await balsactl('member', 'add', 'n 5', '127.0.0.1:1')).toMatchObject({ code: 2 })
    expect(await balsactl('member', 'add', 'n5', 'nowhere')).toMatchObject({ code: 2, err: expect.stringMatching(/PEER_ADDRESS/) })
    expect(await balsactl('member', 'update', 'n1')).toMatchObject({ code: 2, err: expect.stringMatching(/--peer or --client/) })
    const own = await memberNamed('n1')
    expect(await balsactl('member', 'update', String(own?.['id']), '--peer', String(own?.['address']))).toMatchObject({ code: 0 })
  })

  it('the summary line subtracts unreachable voters from the number of tolerated failures', () => {
    const words = [quorumText(3), quorumText(3, 1), quorumText(5, 1), quorumText(5, 3)].map((text) => text.replace(/.*quorum \d, /, ''))
    expect(words).toEqual([
      '1 may fail',
      '1 is unreachable, no other may fail',
      '1 is unreachable, 1 more may fail',
      '3 are unreachable, no other may fail',
    ])
  })

  it('list prints a table or plain lines', async () => {
    const table = await balsactl('member', 'list', '-o', 'table')
    expect(table.out).toMatch(/^NAME +ID +ROLE +HEALTH +LAG +PEER ADDRESS +CLIENT ADDRESS\n/)
    expect(table.err).toMatch(/3 voters, quorum 2, 1 may fail/)
    expect((await balsactl('member', 'list')).out.trimEnd().split('\n')).toHaveLength(3)
  })
})
