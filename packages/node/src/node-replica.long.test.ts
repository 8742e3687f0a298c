import { readdir, rm, truncate } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { freePorts, listenOn } from 'test-ports'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type AppliedCommand, BalsaError, type StateMachine } from '@balsa/raft'
import { FAIL, SILENT_LOGGER } from '@balsa/raft/internal'
import { run } from '../../cli/src/cli.test-support.js'
import { temporaryDirectory } from './local-cluster.test-support.js'
import { Replica } from './node-replica.js'
import { pem } from './tls.test-support.js'

/** A minimal state machine that adds up numbers. */
class Sum implements StateMachine<number, null, number> {
  #sum = 0

  apply(batch: readonly AppliedCommand[]): readonly number[] {
    return batch.map(({ command }) => (this.#sum += command[0] ?? 0))
  }

  query(): number {
    return this.#sum
  }

  async *snapshot(): AsyncIterable<Uint8Array> {
    yield Buffer.from(String(this.#sum))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += Buffer.from(chunk).toString()
    this.#sum = Number(text)
  }
}

let directory: string
let port: number
beforeEach(async () => {
  directory = await temporaryDirectory()
  port = (await freePorts(1))[0] ?? 0
})
afterEach(() => rm(directory, { recursive: true, force: true }))

const alone = () => ({ id: 'a', dataDir: join(directory, 'a'), members: { a: `127.0.0.1:${port}` }, stateMachine: new Sum() })

describe('Replica.open', () => {
  it.each([
    [undefined, 'Replica.open: options must be an object, not undefined'],
    [{}, 'id is missing: the name of this member'],
    [{ id: 'a', dataDir: 'a' }, 'members is missing'],
    [{ id: 'a', members: { a: '127.0.0.1:1' }, stateMachine: { apply: () => [] } }, 'stateMachine has no query, snapshot, restore'],
    [{ id: 'a', datadir: 'a' }, 'Replica.open: unknown option datadir: did you mean dataDir?'],
  ])('Replica.open rejects the incomplete or misspelled options %o', async (options, message) => {
    await expect(Replica.open(options as never)).rejects.toMatchObject({ code: 'CONFIG', message })
  })

  it.each([
    ['in the clear', {}],
    ['with a secret', { secret: 's'.repeat(32) }],
    ['over TLS', { tls: { ca: pem('ca.pem'), cert: pem('server.pem'), key: pem('server.key') } }],
  ])('replicates a state machine to three members, which all serve linearizable reads: %s', async (_how, own) => {
    const ports = await freePorts(3)
    const members = { a: `127.0.0.1:${ports[0]}`, b: `127.0.0.1:${ports[1]}`, c: `127.0.0.1:${ports[2]}` }
    const replicas = await Promise.all(
      Object.keys(members).map((id) => Replica.open({ id, dataDir: join(directory, id), members, stateMachine: new Sum(), ...own })),
    )
    await Promise.all(replicas.map((replica) => replica.waitFor('caught-up')))
    const leader = replicas.find((replica) => replica.status().role === 'leader')
    for (const number of [1, 2, 3]) await leader?.propose(Uint8Array.of(number))
    for (const replica of replicas) expect(await replica.read(null)).toBe(6)
    await Promise.all(replicas.map((replica) => replica.close()))
  })

  it('a follower names the leader and its address in NOT_LEADER, and forwards proposals if asked to', async () => {
    const ports = await freePorts(2)
    const members = { a: `127.0.0.1:${ports[0]}`, b: `127.0.0.1:${ports[1]}` }
    const open = (id: string, electionTimeoutMs: number) =>
      Replica.open({ id, dataDir: join(directory, id), members, stateMachine: new Sum(), exactlyOnce: true, core: { electionTimeoutMs } })
    const [a, b] = await Promise.all([open('a', 500), open('b', 60_000)])
    expect(await b.propose(Uint8Array.of(2))).toMatchObject({ result: 2 })
    const expected = { code: 'NOT_LEADER', leaderId: a.id, leaderName: 'a', leaderAddress: members.a }
    await expect(b.propose(Uint8Array.of(1), { forward: false })).rejects.toMatchObject(expected)
    await Promise.all([a.close(), b.close()])
  })

  it('bootstraps nothing when its port is taken, so it can be reopened on another', async () => {
    const other = createServer()
    await listenOn(other, port)
    await expect(Replica.open(alone())).rejects.toMatchObject({ code: 'CONFIG', message: expect.stringContaining('EADDRINUSE') })
    const [free = 0] = await freePorts(1)
    const replica = await Replica.open({ ...alone(), members: { a: `127.0.0.1:${free}` } })
    await replica.close()
    other.close()
  })

  it('rejoins after a restart while the others keep running', async () => {
    const ports = await freePorts(3)
    const members = { a: `127.0.0.1:${ports[0]}`, b: `127.0.0.1:${ports[1]}`, c: `127.0.0.1:${ports[2]}` }
    const open = (id: string) => Replica.open({ id, dataDir: join(directory, id), members, stateMachine: new Sum() })
    const [a, b, c] = await Promise.all([open('a'), open('b'), open('c')])
    await Promise.all([a, b, c].map((replica) => replica.waitFor('caught-up')))
    await c.close()
    const leading = [a, b].find((replica) => replica.status().role === 'leader') ?? a
    await leading.waitFor('leader-known')
    await using again = await open('c')
    await again.waitFor('caught-up')
    expect(again.status()).toMatchObject({ state: 'running', leaderId: expect.any(Number) })
    await Promise.all([a.close(), b.close()])
  })

  it('joins when it is added, and stops with REMOVED when it is removed, also after a restart', async () => {
    const ports = await freePorts(4)
    const members = { a: `127.0.0.1:${ports[0]}`, b: `127.0.0.1:${ports[1]}`, c: `127.0.0.1:${ports[2]}` }
    const open = (id: string, own = {}) => Replica.open({ id, dataDir: join(directory, id), members, stateMachine: new Sum(), ...own })
    const initial = await Promise.all([open('a'), open('b'), open('c')])
    await Promise.all(initial.map((replica) => replica.waitFor('caught-up')))
    const leader = initial.find((replica) => replica.role === 'leader') ?? initial[0]
    await leader.propose(Uint8Array.of(7))
    const joinAs = `127.0.0.1:${ports[3]}`
    const joining = await open('d', { joinAs })
    const member = { id: Replica.idOf('d'), name: 'd', address: joinAs, clientAddress: '' }
    await leader.changeMembership([{ type: 'add', member, promote: false, witness: false }])
    await joining.waitFor('caught-up')
    expect(await joining.read(null)).toBe(7)
    await joining.close()
    const again = await open('d', { joinAs })
    await again.waitFor('caught-up')
    await leader.changeMembership([{ type: 'remove', id: member.id }])
    expect(await again.closed).toMatchObject({ code: 'REMOVED', family: 'fatal' })
    const late = await open('d', { joinAs })
    expect(await late.closed).toMatchObject({ code: 'REMOVED', family: 'fatal' })
    expect(late.status().state).toBe('failed')
    await Promise.all(initial.map((replica) => replica.close()))
  })

  it('fails on corrupt storage if stateMachine is an object, and repairs it if stateMachine is a factory', async () => {
    const first = await Replica.open(alone())
    await first.waitFor('is-leader')
    await first.propose(Uint8Array.of(5))
    await first.takeSnapshot()
    await first.close()
    const { dataDir } = alone()
    for (const name of await readdir(dataDir)) if (name.endsWith('.snapshot')) await truncate(join(dataDir, name), 20)
    await expect(Replica.open(alone())).rejects.toMatchObject({ code: 'CORRUPT' })
    await using repaired = await Replica.open({ ...alone(), stateMachine: () => new Sum(), logger: SILENT_LOGGER })
    await repaired.waitFor('caught-up')
    expect(await repaired.read(null)).toBe(5)
  })

  it.each([new BalsaError('CORRUPT', 'a bad value'), new BalsaError('IO_ERROR', 'no descriptor', { cause: { code: 'EMFILE' } })])(
    'keeps its handlers and event streams when it reopens after $message',
    async (error) => {
      await using replica = await Replica.open({ ...alone(), stateMachine: () => new Sum(), logger: SILENT_LOGGER })
      await replica.waitFor('is-leader')
      const { term } = await replica.propose(Uint8Array.of(5))
      replica.handlePeerCalls('echo', (request) => request)
      const terms: number[] = []
      const reading = (async () => {
        for await (const event of replica.events()) if (event.type === 'role') terms.push(event.term)
      })()
      replica[FAIL](error)
      await replica.waitFor('caught-up')
      expect(await replica.read(null)).toBe(5)
      expect(await replica.callPeer(replica.id, 'echo', Uint8Array.of(1))).toEqual(Uint8Array.of(1))
      await replica.close()
      await reading
      expect(terms).toContain(term + 1)
    },
  )

  it('grows from one member to three', async () => {
    const [first, ...others] = await freePorts(3)
    const members = { a: `127.0.0.1:${first}` }
    const open = (id: string, own = {}) => Replica.open({ id, dataDir: join(directory, id), members, stateMachine: new Sum(), ...own })
    await using initialMember = await open('a')
    await initialMember.waitFor('is-leader')
    await initialMember.propose(Uint8Array.of(7))
    const [b, c] = others.map((port) => `127.0.0.1:${port}`)
    for (const [name, address = ''] of Object.entries({ b, c })) {
      await initialMember.changeMembership([
        { type: 'add', member: { id: Replica.idOf(name), name, address, clientAddress: '' }, promote: true, witness: false },
      ])
    }
    await using second = await open('b', { joinAs: b })
    await using third = await open('c', { joinAs: c })
    for (const joined of [second, third]) {
      await joined.waitFor('caught-up')
      expect(await joined.read(null)).toBe(7)
    }
  })

  it('stops with DISK_REPLACED instead of bootstrapping when its directory was wiped', async () => {
    const [first, second] = await freePorts(2)
    const found = (core = {}) =>
      Replica.open({
        id: 'a',
        dataDir: join(directory, 'a'),
        // 0.0.0.0 stands in for a non-loopback address.
        members: { a: `0.0.0.0:${first}` },
        listen: `127.0.0.1:${first}`,
        stateMachine: new Sum(),
        core,
      })
    const initialMember = await found({ aloneAfterMs: 0 })
    await initialMember.waitFor('is-leader')
    await initialMember.propose(Uint8Array.of(7))
    const b = { id: Replica.idOf('b'), name: 'b', address: `127.0.0.1:${second}`, clientAddress: '' }
    await initialMember.changeMembership([{ type: 'add', member: b, promote: true, witness: false }])
    const members = { a: `0.0.0.0:${first}` }
    await using other = await Replica.open({ id: 'b', dataDir: join(directory, 'b'), members, joinAs: b.address, stateMachine: new Sum() })
    await other.waitFor('caught-up')
    await initialMember.close()
    await rm(join(directory, 'a'), { recursive: true })
    const wiped = await found()
    const roles: string[] = []
    wiped.on('role', ({ role }) => roles.push(role))
    expect(await wiped.closed).toMatchObject({ code: 'DISK_REPLACED' })
    expect(roles).not.toContain('leader')
  })

  it('keeps its state across a restart, and locks its directory', async () => {
    const first = await Replica.open(alone())
    await first.waitFor('is-leader')
    expect((await first.propose(Uint8Array.of(5))).result).toBe(5)
    await expect(Replica.open(alone())).rejects.toMatchObject({ code: 'LOCKED' })
    await first.takeSnapshot()
    await first.close()
    await using second = await Replica.open(alone())
    await second.waitFor('caught-up')
    expect(await second.read(null)).toBe(5)
  })

  it('runs alone with all its data after balsactl recover', async () => {
    const ports = await freePorts(3)
    const members = { a: `127.0.0.1:${ports[0]}`, b: `127.0.0.1:${ports[1]}`, c: `127.0.0.1:${ports[2]}` }
    const open = (id: string) => Replica.open({ id, dataDir: join(directory, id), members, stateMachine: new Sum() })
    const [a, b, c] = await Promise.all([open('a'), open('b'), open('c')])
    await Promise.all([a, b, c].map((replica) => replica.waitFor('caught-up')))
    await [a, b, c].find((replica) => replica.status().role === 'leader')?.propose(Uint8Array.of(7))
    expect(await a.read(null)).toBe(7)
    await Promise.all([a.close(), b.close(), c.close()])
    const recover = ['recover', '--data-dir', join(directory, 'a'), '-o', 'json']
    const { clusterId } = JSON.parse((await run(recover)).out) as { clusterId: string }
    expect(await run([...recover, '--yes', clusterId])).toMatchObject({ code: 0 })
    await using again = await open('a')
    await again.waitFor('caught-up')
    expect(await again.read(null)).toBe(7)
    expect(again.status().configuration.voters).toHaveLength(1)
  })

  it.each([
    [{ id: 'z' }, /members does not list this member, "z"/],
    [{ joinAs: '127.0.0.1:1' }, /"a" is one of members/],
    [{ id: 'z', members: {}, joinAs: '127.0.0.1:1' }, /members must list the initial members of the cluster/],
    [{ members: { a: '127.0.0.1:1', b: '127.0.0.1:1' } }, /members a and b have the same address/],
    [{ members: { a: 'nowhere' } }, /members\.a: .*no port/],
    [
      { members: { a: '127.0.0.1:1', b: '127.0.0.1:2' }, limits: { maxCommandBytes: 16 * 2 ** 20 } },
      /limits\.maxCommandBytes must be at most/,
    ],
    [
      { members: { a: '127.0.0.1:1', b: '127.0.0.1:2' }, core: { snapshotChunkBytes: 2 ** 30 } },
      /core\.snapshotChunkBytes must be at most/,
    ],
    [{ members: { a: '127.0.0.1:1' }, insecure: false }, /peers are not authenticated/],
  ])('Replica.open rejects the invalid options %j', async (wrong, message) => {
    await expect(Replica.open({ ...alone(), ...wrong })).rejects.toMatchObject({
      code: 'CONFIG',
      message: expect.stringMatching(message),
    })
    await (await Replica.open(alone())).close()
  })

  it('refuses the directory of another cluster', async () => {
    await (await Replica.open(alone())).close()
    await expect(Replica.open({ ...alone(), clusterToken: 'other' })).rejects.toMatchObject({ code: 'IDENTITY_MISMATCH' })
    await (await Replica.open(alone())).close()
  })
})
