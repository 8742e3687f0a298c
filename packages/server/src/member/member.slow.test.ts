import { mkdtemp, readdir, readlink, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { NodeFileSystem } from '@balsa/host'
import { type ClientRequest, encodeCommand } from '@balsa/machine/internal'
import { BalsaError, type FileSystem, formatId } from '@balsa/raft'
import { afterEach, describe, expect, it } from 'vitest'
import { Member } from './member.js'
import { eventually, MemberCluster } from './member-cluster.test-support.js'
import { parseExposition, sampleOf } from 'exposition'
import { frames, RawClient } from '../socket.test-support.js'

let cluster: MemberCluster | null = null
const clients: RawClient[] = []

async function start(...options: Parameters<typeof MemberCluster.start>): Promise<MemberCluster> {
  cluster = await MemberCluster.start(...options)
  return cluster
}

async function client(member: Member): Promise<RawClient> {
  const made = await RawClient.balsa(member.clientAddress)
  clients.push(made)
  return made
}

const put = (id: number, key: string, value = 'v') =>
  ({ type: 'write', id, command: encodeCommand({ type: 'put', stamp: null, key: Buffer.from(key), value: Buffer.from(value) }) }) as const
const get = (id: number, key: string, consistency: 'linearizable' | 'stale' = 'linearizable') =>
  ({ type: 'get', id, key: Buffer.from(key), consistency }) as const

async function ask(made: RawClient, request: ClientRequest) {
  const before = made.responses.length
  made.send(frames(request))
  const response = () => made.responses.slice(before).find(({ type }) => type !== 'cluster')
  await made.until(() => response() !== undefined)
  return response()
}

const http = async (member: Member, path: string) => {
  const response = await fetch(`http://${member.clientAddress}${path}`)
  return { code: response.status, text: await response.text() }
}

/** Waits until a new leader has logged its wall-clock time. After that, the leader appends no entries on its own. */
const untilIdle = (member: Member) =>
  eventually(async () => sampleOf((await http(member, '/metrics')).text, 'balsa_downtime_counted') === 1)

afterEach(async () => {
  for (const made of clients.splice(0)) made.destroy()
  await cluster?.close()
  cluster = null
})

describe('three members', () => {
  it('replicates writes, serves linearizable reads on every member, and redirects writes to the leader', async () => {
    const { ready, members } = { ready: (await start(3)).ready(), members: cluster?.members ?? [] }
    await ready
    const leader = cluster?.leader()
    const follower = cluster?.follower()
    if (leader === undefined || follower === undefined) throw new Error('no members')
    const [toLeader, toFollower] = [await client(leader), await client(follower)]
    expect(await ask(toLeader, put(1, 'a', 'one'))).toMatchObject({ type: 'result', result: { type: 'written', metadata: { version: 1 } } })
    for (const member of members) {
      const answer = await ask(await client(member), get(2, 'a'))
      expect(answer).toMatchObject({ type: 'value', id: 2, record: { version: 1 } })
    }
    expect(await ask(toFollower, put(3, 'a'))).toMatchObject({
      type: 'error',
      id: 3,
      error: { code: 'NOT_LEADER', family: 'refused', leaderAddress: leader.clientAddress, leaderId: leader.status().memberId },
    })
    expect(await ask(toFollower, get(4, 'none'))).toMatchObject({ type: 'value', id: 4, record: null })
    const welcomed = toFollower.responses[0]
    expect(welcomed).toMatchObject({ welcome: { clusterId: leader.status().clusterId, leaderAddress: leader.clientAddress } })
  })

  it('batches concurrent reads on a follower into few ReadIndex rounds', async () => {
    const { members } = await start(3)
    await cluster?.ready()
    const follower = members.find((member) => member.status().role !== 'leader')
    if (follower === undefined) throw new Error('no follower')
    const made = await client(follower)
    const rounds = () => follower.metrics.messagesSent.get({ type: 'readIndexRequest', lane: 'control' })
    const before = rounds()
    made.send(frames(...Array.from({ length: 500 }, (_, at) => get(at + 1, 'a'))))
    // The member may also announce the new cluster's epoch.
    await made.until(() => made.responses.filter(({ type }) => type === 'value').length === 500)
    expect(rounds() - before).toBeGreaterThan(0)
    expect(rounds() - before).toBeLessThan(20)
  })

  it('serves lease reads only if they are enabled, and stale reads only within maxStaleMs', async () => {
    await start(3, { leaseReads: { maxClockDrift: 0.1 } })
    await cluster?.ready()
    const [leader, follower] = [cluster?.leader(), cluster?.follower()]
    if (leader === undefined || follower === undefined) throw new Error('no members')
    const [toLeader, toFollower] = [await client(leader), await client(follower)]
    await ask(toLeader, put(1, 'a'))
    const lease = (id: number) => ({ type: 'get', id, key: Buffer.from('a'), consistency: 'lease' }) as const
    for (const made of [toLeader, toFollower]) {
      expect(await ask(made, lease(2))).toMatchObject({ type: 'value', ageMs: 0, record: { version: 1 } })
      const withMaxStale = { ...get(3, 'a', 'stale'), maxStaleMs: 60_000 }
      const answer = await ask(made, withMaxStale)
      expect(answer).toMatchObject({ type: 'value', record: { version: 1 } })
      expect(answer?.type === 'value' ? answer.ageMs : null).toBeLessThanOrEqual(60_000)
    }
    expect(await ask(toFollower, { ...get(4, 'a', 'stale'), maxStaleMs: 0 })).toMatchObject({ type: 'error', error: { code: 'TOO_STALE' } })
    const off = await MemberCluster.start(1)
    try {
      await off.ready()
      expect(await ask(await client(off.leader()), lease(5))).toMatchObject({ type: 'error', error: { code: 'LEASES_OFF' } })
    } finally {
      await off.close()
    }
  })

  it('without a majority, fails writes and linearizable reads, serves stale reads, and reports why it is not ready', async () => {
    const { members } = await start(3, { requestTimeoutMs: 400 })
    await cluster?.ready()
    const leader = cluster?.leader()
    if (leader === undefined) throw new Error('no leader')
    const made = await client(leader)
    await ask(made, put(1, 'a'))
    await Promise.all(members.filter((member) => member !== leader).map((member) => member.close()))
    const write = await ask(made, put(2, 'a'))
    expect(write).toMatchObject({ type: 'error', id: 2 })
    expect(['OUTCOME_UNKNOWN', 'LEADERSHIP_LOST', 'NO_LEADER']).toContain(write?.type === 'error' ? write.error.code : '')
    const read = await ask(made, get(3, 'a'))
    expect(['DEADLINE', 'NO_LEADER', 'NOT_LEADER']).toContain(read?.type === 'error' ? read.error.code : '')
    expect(await ask(made, get(4, 'a', 'stale'))).toMatchObject({ type: 'value', record: { version: 1 } })
    await eventually(() => leader.status().leaderId === null)
    expect(await ask(made, put(5, 'a'))).toMatchObject({ type: 'error', error: { family: 'refused', code: 'NO_LEADER' } })
    const { code, text } = await http(leader, '/readyz')
    expect(code).toBe(503)
    expect(text).toMatch(/not ready: no leader is known/)
    expect((await http(leader, '/healthz')).code).toBe(200)
  })

  it('transfers leadership when the leader stops, and keeps accepting writes', async () => {
    const { members } = await start(3)
    await cluster?.ready()
    const leader = cluster?.leader()
    if (leader === undefined) throw new Error('no leader')
    const term = leader.status().term
    await leader.close()
    const rest = members.filter((member) => member !== leader)
    await eventually(() => rest.some((member) => member.status().role === 'leader'))
    const next = rest.find((member) => member.status().role === 'leader')
    // Do not expect an exact term: a busy machine may need more than one election.
    expect(next?.status().term).toBeGreaterThan(term)
    await expect(RawClient.connect(leader.clientAddress || '127.0.0.1:1')).rejects.toThrow()
    const made = await client(next ?? leader)
    expect(await ask(made, put(1, 'b'))).toMatchObject({ type: 'result' })
  })
})

describe('one member', () => {
  it('keeps acknowledged writes across a restart, and is ready only after it has caught up', async () => {
    const { members, options } = await start(1)
    const [first] = members
    if (first === undefined || options[0] === undefined) throw new Error('no member')
    expect(first.readiness).toMatchObject({ ready: false, reason: expect.stringMatching(/no leader is known/) })
    await first.whenReady()
    expect(first.readiness.ready).toBe(true)
    const made = await client(first)
    for (let at = 1; at <= 20; at++) expect(await ask(made, put(at, `key ${at}`))).toMatchObject({ type: 'result' })
    await first.close()
    expect(first.readiness).toMatchObject({ ready: false, reason: 'the member is stopping' })
    const again = await Member.start(options[0])
    members[0] = again
    expect((await http(again, '/readyz?format=json')).text).toMatch(/"ready":(false|true)/)
    await again.whenReady()
    expect(await ask(await client(again), get(1, 'key 20'))).toMatchObject({ type: 'value', record: { version: 1 } })
  })

  it('refuses invalid and oversized requests without writing to the log', async () => {
    const { members } = await start(1, { maxRequestBytes: 2000 })
    await cluster?.ready()
    const [member] = members
    if (member === undefined) throw new Error('no member')
    const made = await client(member)
    await untilIdle(member)
    const before = member.status().lastIndex
    expect(await ask(made, put(1, 'k', 'x'.repeat(1999)))).toMatchObject({ type: 'result' })
    expect(await ask(made, put(2, 'k', 'x'.repeat(2000)))).toMatchObject({ type: 'error', error: { code: 'TOO_LARGE', family: 'refused' } })
    expect(await ask(made, put(3, ''))).toMatchObject({ type: 'error', error: { code: 'INVALID' } })
    expect(await ask(made, put(4, 'k'.repeat(8193)))).toMatchObject({ type: 'error', error: { code: 'TOO_LARGE' } })
    expect(await ask(made, get(5, ''))).toMatchObject({ type: 'error', error: { code: 'INVALID' } })
    expect(await ask(made, get(6, 'k'.repeat(8193)))).toMatchObject({ type: 'error', error: { code: 'TOO_LARGE' } })
    expect(await ask(made, get(7, 'k'.repeat(8192)))).toMatchObject({ type: 'value', record: null })
    expect(member.status().lastIndex).toBe(before + 1)
  })

  it('reports the same status over the native protocol and HTTP', async () => {
    const { members } = await start(1)
    await cluster?.ready()
    const [member] = members
    if (member === undefined) throw new Error('no member')
    await untilIdle(member)
    const answer = await ask(await client(member), { type: 'status', id: 1 })
    const status = member.status()
    expect(answer).toEqual({ type: 'status', id: 1, status })
    const page = JSON.parse((await http(member, '/status')).text) as Record<string, unknown>
    expect(page).toMatchObject({
      memberId: formatId(status.memberId),
      clusterId: formatId(status.clusterId),
      leaderId: formatId(status.memberId),
      role: 'leader',
      term: status.term,
      ready: true,
      leaderAddress: member.clientAddress,
    })
  })

  it('updates its metrics, in valid exposition format and without any client data', async () => {
    const { members } = await start(1, { maxLogBytes: 4096 })
    await cluster?.ready()
    const [member] = members
    if (member === undefined) throw new Error('no member')
    const made = await client(member)
    for (let at = 1; at <= 50; at++) await ask(made, put(at, `secret-key-${at}`, 'secret-value'.repeat(20)))
    await ask(made, get(51, 'secret-key-1'))
    await ask(made, get(52, 'secret-key-1', 'stale'))
    await ask(made, put(53, ''))
    await http(member, '/secret-path?token=secret')
    await eventually(() => member.status().snapshotIndex > 0)
    const { text } = await http(member, '/metrics')
    parseExposition(text)
    expect(text).not.toContain('secret')
    const value = (name: string, labels: Record<string, string> = {}) => sampleOf(text, `balsa_${name}`, labels)
    expect(value('role', { role: 'leader' })).toBe(1)
    expect(value('keys')).toBe(50)
    expect(value('client_requests_total', { type: 'write', outcome: 'ok' })).toBe(50)
    expect(value('client_requests_total', { type: 'write', outcome: 'refused' })).toBe(1)
    expect(value('client_requests_total', { type: 'getStale', outcome: 'ok' })).toBe(1)
    expect(value('proposals_total', { outcome: 'ok' })).toBe(50)
    expect(value('commit_duration_seconds_count')).toBe(50)
    expect(value('http_requests_total', { path: 'other' })).toBe(1)
    expect(value('client_connections', { protocol: 'balsa' })).toBe(1)
    const moved = [
      'term',
      'commit_index',
      'applied_index',
      'log_last_index',
      'has_leader',
      'ready',
      'elections_started_total',
      'leader_changes_total',
    ]
    const disk = [
      'applied_commands_total',
      'apply_batch_duration_seconds_count',
      'disk_sync_duration_seconds_count',
      'disk_written_bytes_total',
      'snapshots_taken_total',
      'snapshot_bytes',
    ]
    const process = [
      'data_bytes',
      'revision',
      'client_bytes_received_total',
      'client_bytes_sent_total',
      'client_connections_accepted_total',
      'process_heap_bytes',
      'process_cpu_seconds',
    ]
    for (const name of [...moved, ...disk, ...process]) expect(value(name), name).toBeGreaterThan(0)
    expect(sampleOf(text, 'process_resident_memory_bytes')).toBeGreaterThan(1_000_000)
  })
})

describe('a disk that fails', () => {
  it('stops after a failed fsync, reports an unknown outcome, shows the cause on /healthz and refuses later requests', async () => {
    let broken = false
    const real = new NodeFileSystem()
    const fileSystem: FileSystem = {
      list: (directory) => real.list(directory),
      exists: (path) => real.exists(path),
      makeDirectory: (directory) => real.makeDirectory(directory),
      rename: (from, to) => real.rename(from, to),
      remove: (path) => real.remove(path),
      syncDirectory: (directory) => real.syncDirectory(directory),
      open: async (path, mode) => {
        const file = await real.open(path, mode)
        const datasync = file.datasync.bind(file)
        file.datasync = () => (broken ? Promise.reject(new BalsaError('IO_ERROR', 'EIO')) : datasync())
        return file
      },
    }
    const { members } = await start(1, { fileSystem })
    await cluster?.ready()
    const [member] = members
    if (member === undefined) throw new Error('no member')
    const made = await client(member)
    await untilIdle(member)
    expect(await ask(made, put(1, 'a'))).toMatchObject({ type: 'result' })
    broken = true
    expect(await ask(made, put(2, 'a'))).toMatchObject({ type: 'error', error: { code: 'OUTCOME_UNKNOWN', family: 'unknown' } })
    expect(await member.stopped).toMatchObject({ code: 'SYNC_FAILED', family: 'fatal' })
    expect(await ask(made, put(3, 'a'))).toMatchObject({ type: 'error', error: { code: 'STOPPED', family: 'refused' } })
    expect(await ask(made, get(4, 'a'))).toMatchObject({ type: 'error', error: { code: 'STOPPED' } })
    expect(await http(member, '/healthz')).toEqual({ code: 503, text: 'fatal: SYNC_FAILED\n' })
    expect(await http(member, '/readyz')).toMatchObject({ code: 503, text: 'not ready: stopped after a fatal error: SYNC_FAILED\n' })
  })
})

/** Lists this process's open files in one directory. Other test files run in threads of this process and open their own files. */
async function openFilesIn(directory: string): Promise<string[]> {
  const descriptors = process.platform === 'linux' ? await readdir('/proc/self/fd') : []
  const paths = await Promise.all(descriptors.map((name) => readlink(`/proc/self/fd/${name}`).catch(() => '')))
  const prefix = await realpath(directory)
  return paths.filter((path) => path.startsWith(prefix))
}

describe('starting', () => {
  it('refuses to start a second member on the same data directory, and leaves the first running', async () => {
    const { members, options } = await start(1)
    await cluster?.ready()
    if (options[0] === undefined || members[0] === undefined) throw new Error('no member')
    await expect(Member.start(options[0])).rejects.toMatchObject({
      code: 'LOCKED',
      family: 'fatal',
      message: expect.stringContaining(process.platform === 'win32' ? 'is in use' : `process ${process.pid}`),
    })
    expect(await ask(await client(members[0]), put(1, 'a'))).toMatchObject({ type: 'result' })
  })

  it('fails to start on a used port, a wrong identity, an insecure listener or a bad directory, and leaks no timer or file', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'balsa-member-'))
    const { members, options } = await start(1)
    const [own] = options
    if (own === undefined || members[0] === undefined) throw new Error('no member')
    const dataDir = join(directory, 'other')
    await expect(Member.start({ ...own, dataDir })).rejects.toMatchObject({
      code: 'CONFIG',
      message: expect.stringContaining('EADDRINUSE'),
    })
    if (process.platform === 'linux') expect(await openFilesIn(own.dataDir)).not.toEqual([])
    await members[0].close()
    const clash = { ...own, clusterId: own.clusterId + 1 }
    await expect(Member.start(clash)).rejects.toMatchObject({ code: 'IDENTITY_MISMATCH' })
    const timers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
    const before = timers()
    await expect(Member.start({ ...own, name: 'other' })).rejects.toMatchObject({ code: 'IDENTITY_MISMATCH' })
    const open = { listenClient: { host: '0.0.0.0', port: 0 }, autoCompaction: { mode: 'periodic', retentionMs: 3_600_000 } } as const
    await expect(Member.start({ ...own, ...open })).rejects.toMatchObject({ code: 'CONFIG' })
    // Poll until the timer count drops. vi.waitFor is not used, because its own two timers would be counted.
    for (let attempt = 0; attempt < 50 && timers() > before; attempt++) await new Promise((resolve) => setTimeout(resolve, 20))
    expect(timers()).toBeLessThanOrEqual(before)
    await eventually(async () => (await openFilesIn(own.dataDir)).length === 0)
    await expect(Member.start({ ...own, dataDir: process.execPath })).rejects.toMatchObject({
      code: 'DATA_DIRECTORY',
      message: expect.stringContaining('not a directory'),
    })
    // The start that failed with EADDRINUSE did not bootstrap this directory, so another cluster can use it.
    const again = await Member.start({ ...own, dataDir, clusterId: own.clusterId + 1 })
    await again.close()
    await rm(directory, { recursive: true, force: true })
  })
})

it('stops if its data directory is removed, instead of acknowledging writes that a restart would lose', async ({ skip }) => {
  skip(process.platform === 'win32', 'Windows refuses to remove a directory that is in use')
  await (await start(1)).ready()
  const member = cluster?.leader()
  // Retry the removal, because the running member may create a file meanwhile.
  await rm(member?.dataDir ?? '', { recursive: true, maxRetries: 5 })
  expect(await member?.stopped).toMatchObject({ code: 'DATA_DIRECTORY', message: expect.stringContaining('while the member ran') })
})
