/** Hosts with real sockets and files. raft/groups has the tests for crashes. */
import { existsSync } from 'node:fs'
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { StateMachine } from '@balsa/raft'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { defaultMaxGroups } from './group-limit.js'
import { openMachineHost } from './host.js'
import type { Host, HostOptions } from './host-types.js'

function counter(): StateMachine<number, null, number> {
  let total = 0
  return {
    apply: (batch) => batch.map(({ command }) => (total += command[0] ?? 0)),
    query: () => total,
    snapshot: () =>
      (async function* (now) {
        yield Uint8Array.of(now)
      })(total),
    restore: async (chunks) => {
      total = 0
      for await (const chunk of chunks) total = chunk[0] ?? total
    },
  }
}

async function freeAddresses(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer())
  await Promise.all(servers.map((server) => new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))))
  const addresses = servers.map((server) => `127.0.0.1:${(server.address() as { port: number }).port}`)
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return addresses
}

type Counters = Host<number, null, number>

let root = ''
const running: Counters[] = []

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'balsa-host-'))
})

afterEach(async () => {
  await Promise.all(running.splice(0).map((host) => host.close()))
  await rm(root, { recursive: true, force: true })
})

const add = async (host: Counters, name: string, by: number) => (await (await host.group(name)).propose(Uint8Array.of(by))).result
const read = async (host: Counters, name: string) => {
  const group = await host.group(name)
  await group.waitFor('caught-up')
  return group.query(null)
}

it('creates, moves, restores and deletes groups, and survives a restart and a lost disk', { timeout: 60_000 }, async () => {
  const [addressA = '', addressB = '', addressC = '', addressD = ''] = await freeAddresses(4)
  const directories = new Map<string, string>()
  const open = async (id: string, more: Partial<HostOptions<number, null, number>> = {}): Promise<Counters> => {
    const host = await openMachineHost({
      id,
      hosts: { a: addressA, b: addressB, c: addressC },
      dataDir: join(root, id),
      secret: 's'.repeat(32),
      exactlyOnce: true,
      core: { electionTimeoutMs: 240 },
      stateMachine: ({ name, directory }) => {
        directories.set(`${id} ${name}`, directory)
        return counter()
      },
      ...more,
    })
    running.push(host)
    return host
  }
  const odd = '../"x"\n'
  const first = await Promise.all([open('a'), open('b'), open('c')])
  let [a, , c] = first
  const [, b] = first
  await Promise.all([a.create('one'), b.create(odd)])
  expect([await add(c, 'one', 2), await add(a, odd, 5), await read(b, 'one')]).toEqual([2, 5, 2])
  await expect((await a.group('one')).removeMember('b')).rejects.toMatchObject({ code: 'INVALID' })
  expect(await a.metrics()).toMatch(/^balsa_term\{group="\.\.\/\\"x\\"\\n"\} \d+$/m)
  expect((await a.metrics()).match(/^# TYPE balsa_term /gm)).toHaveLength(1)
  await (await a.group('one')).backup(join(root, 'backup'))

  await a.close()
  expect(await a.closed).toBeNull()
  expect(await add(b, 'one', 1)).toBe(3)
  a = await open('a')
  expect(await read(a, 'one')).toBe(3)

  await c.close()
  await rm(join(root, 'c'), { recursive: true })
  c = await open('c', { replaceLostDisk: true })
  expect([await read(c, 'one'), await read(c, odd)]).toEqual([3, 5])
  await vi.waitFor(async () => expect((await c.list()).flatMap(({ moves }) => moves)).toEqual([]), { timeout: 20_000 })

  await a.addHost('d', addressD)
  const d = await open('d', { joinAs: addressD })
  await b.move(odd, { from: 'a', to: 'd' })
  expect(await add(d, odd, 1)).toBe(6)
  await expect(a.group(odd)).rejects.toMatchObject({ code: 'GROUP_ELSEWHERE' })
  expect([existsSync(directories.get(`a ${odd}`) ?? root), existsSync(directories.get(`d ${odd}`) ?? '')]).toEqual([false, true])
  await expect(b.removeHost('a')).rejects.toMatchObject({ code: 'INVALID' })

  await writeFile(join(root, 'junk'), 'no backup')
  for (const file of ['junk', 'missing']) await expect(b.restore('one', join(root, file))).rejects.toMatchObject({ code: 'INVALID' })
  await b.restore('one', join(root, 'backup'))
  expect(await add(c, 'one', 10)).toBe(12)

  await d.delete('one')
  await vi.waitFor(async () => expect(await readdir(join(root, 'a', 'groups'))).toEqual([]))
  await b.removeHost('a')
  expect(await a.closed).toMatchObject({ code: 'REMOVED' })
  expect((await c.list()).map(({ name, hosts }) => [name, hosts.toSorted()])).toEqual([[odd, ['b', 'c', 'd']]])
})

it('lets a read wait for a leader, within its time limit', { timeout: 60_000 }, async () => {
  const [addressA = '', addressB = ''] = await freeAddresses(2)
  const open = async (id: string): Promise<Counters> => {
    const common = { hosts: { a: addressA, b: addressB }, insecure: true, exactlyOnce: true, core: { electionTimeoutMs: 240 } }
    const host = await openMachineHost({ ...common, id, dataDir: join(root, id), stateMachine: counter })
    running.push(host)
    return host
  }
  const [a, b] = await Promise.all([open('a'), open('b')])
  await a.create('one')
  await add(a, 'one', 2)
  await b.close()
  const group = await a.group('one')
  await vi.waitFor(() => expect(group.leaderId).toBeNull(), { timeout: 20_000 })
  await expect(group.read(null, { timeoutMs: 20 })).rejects.toMatchObject({ code: 'DEADLINE' })
  await expect(group.readIndex({ timeoutMs: 20 })).rejects.toMatchObject({ code: 'DEADLINE' })
  const [total, again] = await Promise.all([group.read(null), open('b')])
  expect(total).toBe(2)

  await again.close()
  await vi.waitFor(() => expect(group.leaderId).toBeNull(), { timeout: 20_000 })
  await Promise.all([expect(group.read(null)).rejects.toMatchObject({ code: 'STOPPED' }), a.close()])
})

it('says why it reaches no quorum after a restart with another secret', { timeout: 60_000 }, async () => {
  const [addressA = '', addressB = ''] = await freeAddresses(2)
  const open = async (id: string, letter: string): Promise<Counters> => {
    const common = { hosts: { a: addressA, b: addressB }, secret: letter.repeat(32), core: { electionTimeoutMs: 240 } }
    const host = await openMachineHost({ ...common, id, dataDir: join(root, id), stateMachine: counter })
    running.push(host)
    return host
  }
  const [, b] = await Promise.all([open('a', 's'), open('b', 's')])
  await b.create('one')
  await b.close()
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(() => warnings.mockRestore())
  const wrong = await open('b', 'x')
  const cause = `no connection to a (${addressA}): it does not accept this host's secret`
  await vi.waitFor(() => expect(warnings).toHaveBeenCalledWith(expect.stringContaining(cause), 'BalsaWarning'), { timeout: 20_000 })
  const message: unknown = expect.stringContaining(cause)
  await expect(wrong.list({ timeoutMs: 20 })).rejects.toMatchObject({ code: 'DEADLINE', message })
})

it("admits a host, and replaces its lost disk, through a current host's address once the initial one is gone", async () => {
  const [addressA = '', addressB = '', addressC = '', addressD = ''] = await freeAddresses(4)
  const open = async (id: string, more: Pick<HostOptions, 'hosts' | 'joinAs' | 'replaceLostDisk'>): Promise<Counters> => {
    const host = await openMachineHost({
      ...more,
      id,
      dataDir: join(root, id),
      core: { electionTimeoutMs: 600 },
      stateMachine: counter,
      exactlyOnce: true,
    })
    running.push(host)
    return host
  }
  const allVote = (host: Counters) =>
    vi.waitFor(async () => expect((await host.hosts()).filter(({ stage }) => stage !== 'settled')).toEqual([]), { timeout: 20_000 })
  const initial = { a: addressA }
  const a = await open('a', { hosts: initial })
  await a.addHost('b', addressB)
  expect((await a.hosts()).find(({ name }) => name === 'b')).toMatchObject({ healthy: false })
  await a.addHost('c', addressC)
  const [b] = await Promise.all([open('b', { hosts: initial, joinAs: addressB }), open('c', { hosts: initial, joinAs: addressC })])
  await allVote(b)
  await b.removeHost('a')
  await a.closed

  await b.addHost('d', addressD)
  const throughB = { hosts: { b: addressB }, joinAs: addressD }
  const d = await open('d', throughB)
  await allVote(b)
  await b.create('one')
  expect(await add(d, 'one', 2)).toBe(2)
  await d.close()
  await rm(join(root, 'd'), { recursive: true })
  expect(await read(await open('d', { ...throughB, replaceLostDisk: true }), 'one')).toBe(2)
  await b.close()
  expect(await add(await open('b', { hosts: { d: addressD }, joinAs: addressB }), 'one', 1)).toBe(3)
})

it('keeps to maxGroups, and knows which group a backup is of', async () => {
  const [address = ''] = await freeAddresses(1)
  const host = await openMachineHost({ id: 'a', hosts: { a: address }, dataDir: root, maxGroups: 2, stateMachine: counter })
  running.push(host)
  for (const name of ['ünö', 'two']) await host.create(name)
  await expect(host.create('three')).rejects.toMatchObject({ code: 'NO_SPACE' })
  await add(host, 'ünö', 5)
  const path = join(root, 'backup')
  await (await host.group('ünö')).backup(path)
  await expect(host.restore('two', path)).rejects.toMatchObject({ code: 'INVALID', message: expect.stringContaining('"ünö"') })
  await host.restore('two', path, { from: 'ünö' })
  expect(await read(host, 'two')).toBe(5)
})

it('takes by default as many groups as its descriptors and its heap allow', () => {
  const [ample, gib] = [1_000_000, 1024 ** 3]
  expect({
    ample: defaultMaxGroups(ample, 4 * gib),
    fewDescriptors: defaultMaxGroups(1024, 4 * gib),
    smallHeap: defaultMaxGroups(ample, gib / 4),
  }).toEqual({ ample: 2000, fewDescriptors: 240, smallHeap: 256 })
})

it('names the option that is wrong', async () => {
  const options = { id: 'a', hosts: { a: '127.0.0.1:1' }, dataDir: root, insecure: true, stateMachine: counter }
  await expect(openMachineHost({ ...options, id: 'z' })).rejects.toThrow('hosts does not list')
  await expect(openMachineHost({ ...options, stateMachine: counter() as never })).rejects.toThrow('stateMachine must be a function')
})

it('serves a group through a host that has no member of it', { timeout: 60_000 }, async () => {
  const [addressA = '', addressB = ''] = await freeAddresses(2)
  class Seat {}
  const stateMachine = (): StateMachine => ({
    ...counter(),
    apply: (batch) => batch.map(({ command }) => (command[0] === 0 ? new Seat() : { at: new Date(0), bytes: command.slice(0, 1) })),
    query: (query) => (query === 'seat' ? new Seat() : query === 'large' ? new Uint8Array(9 * 2 ** 20) : query),
  })
  const open = (id: string) =>
    openMachineHost({ id, hosts: { a: addressA, b: addressB }, dataDir: join(root, id), stateMachine, exactlyOnce: true })
  const [a, b] = await Promise.all([open('a'), open('b')])
  running.push(a as Counters, b as Counters)
  await a.create('acme', { hosts: ['a'] })
  await expect(b.group('acme')).rejects.toMatchObject({ code: 'GROUP_ELSEWHERE' })
  for (const client of [a.client('acme'), b.client('acme')]) {
    expect((await client.propose(Uint8Array.of(1))).result).toEqual({ at: new Date(0), bytes: Uint8Array.of(1) })
    expect(await client.read(new Map([[1n, undefined]]))).toEqual(new Map([[1n, undefined]]))
    await expect(client.propose(Uint8Array.of(0))).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringContaining('was applied'),
    })
    await expect(client.read('seat')).rejects.toMatchObject({ code: 'INVALID' })
    await expect(client.read('large')).rejects.toMatchObject({ code: 'TOO_LARGE' })
    await expect(client.read(null, { timeoutMs: 1 } as never)).rejects.toMatchObject({ code: 'INVALID' })
    await expect(client.read(null, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
    await expect(client.waitFor({ index: 1e6 }, { deadlineMs: 50 })).rejects.toMatchObject({ code: 'DEADLINE' })
  }
  // More than the link's queues hold.
  const client = b.client('acme')
  await client.waitFor('caught-up')
  const burst = Array.from({ length: 80 }, () => client.propose(new Uint8Array(512 * 1024).fill(1), { deadlineMs: 50_000 }))
  expect(new Set((await Promise.all(burst)).map(({ index }) => index)).size).toBe(80)
})
