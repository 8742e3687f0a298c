import { createServer, type Server } from 'node:http'
import { freePorts, listenOn } from 'test-ports'
import { afterEach, describe, expect, it } from 'vitest'
import { run } from './cli.test-support.js'
import { fetchCluster, fetchStatus, type MemberReport } from './member-report.js'
import { lagOf } from './commands/status.js'

const servers: Server[] = []
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => new Promise<void>((resolve) => server.close(() => resolve()))))
})

async function serve(port: number, body: string, code = 200): Promise<string> {
  const server = createServer((_request, response) => response.writeHead(code, { Connection: 'close' }).end(body))
  servers.push(server)
  await listenOn(server, port)
  return `127.0.0.1:${port}`
}

const report = (name: string, members: MemberReport['members'], more: Partial<MemberReport> = {}): MemberReport => ({
  ...{
    clusterId: 'c',
    memberId: `id-${name}`,
    name,
    version: '1',
    role: 'follower',
    term: 1,
    leaderId: null,
    ready: true,
    reason: 'r',
    stateHash: 'h',
  },
  ...{ commitIndex: 5, appliedIndex: 5, lastIndex: 5, keys: 0, logBytes: 0, stateHashIndex: 5 },
  members,
  ...more,
})
const listed = (name: string, clientAddress: string) => ({ id: `id-${name}`, name, address: 'peer', clientAddress })

describe('status', () => {
  it('shows an unfinished replacement', async () => {
    const [port = 0] = await freePorts(1)
    const endpoint = `127.0.0.1:${port}`
    const members = [listed('n1', endpoint), { ...listed('n1', endpoint), id: 'new', role: 'learner' }]
    await serve(port, JSON.stringify(report('n1', members, { role: 'leader' })))
    const { err } = await run(['status', '--endpoints', endpoint])
    expect(err).toContain('warning: the replacement of n1 (id-n1) by a new member (new) has not finished')
  })

  it("shows a snapshot transfer's progress, and why it started again", async () => {
    const [port = 0] = await freePorts(1)
    const endpoint = `127.0.0.1:${port}`
    const snapshot = { phase: 'sending', storedBytes: 2 ** 20, sizeBytes: 2 ** 22, restarts: 2, reason: 'the peer has restarted' } as const
    const leader = report('n1', [listed('n1', endpoint), listed('n2', endpoint)], { role: 'leader', peers: [{ id: 'id-n2', snapshot }] })
    await serve(port, JSON.stringify(leader))
    const { err } = await run(['status', '--endpoints', endpoint])
    expect(err).toBe('n2 needs a snapshot from n1: 1.0 of 4.0 MiB sent; restarts: 2, last reason: the peer has restarted\n')
  })

  it('warns of divergence that a member reports or that the state hashes show', async () => {
    const [a = 0, b = 0] = await freePorts(2)
    const divergence = { text: 'the state differs from that of n1 at index 4' }
    await serve(a, JSON.stringify(report('n1', [], { role: 'leader' })))
    await serve(b, JSON.stringify(report('n2', [], { stateHash: 'other', divergence })))
    const { code, err } = await run(['status', '--endpoints', `127.0.0.1:${a},127.0.0.1:${b}`])
    expect(code).toBe(0)
    expect(err).toMatch(/^warning: n2 reports: the state differs from that of n1 at index 4; see "Diverged members"/)
    expect(err).toMatch(/\nwarning: the state of n2 differs from another member's at index 5/)
  })

  it('shows the cluster version, and names a member that blocks its upgrade', async () => {
    const [a = 0, b = 0] = await freePorts(2)
    const upgraded = await serve(a, JSON.stringify(report('n1', [], { role: 'leader', clusterVersion: 7, maxClusterVersion: 8 })))
    const old = await serve(b, JSON.stringify(report('n2', [], { clusterVersion: 7, maxClusterVersion: 7 })))
    expect((await run(['status', '--endpoints', upgraded], { terminal: true })).err).toBe('cluster version 7\n')
    expect((await run(['status', '--endpoints', `${upgraded},${old}`])).err).toBe(
      'cluster version 7; version 8 is not supported or allowed by n2\n',
    )
  })

  it('warns of a disk that is nearly full', async () => {
    const [a = 0, b = 0] = await freePorts(2)
    await serve(a, JSON.stringify(report('n1', [], { role: 'leader', diskFreeBytes: 1024 ** 4 })))
    await serve(b, JSON.stringify(report('n2', [], { diskFreeBytes: 200.5 * 1024 ** 2 })))
    const { err } = await run(['status', '--endpoints', `127.0.0.1:${a},127.0.0.1:${b}`])
    expect(err).toMatch(/^warning: the disk of n2 has 200 MiB left, .*free space on it\n$/)
  })
})

describe('fetchCluster', () => {
  it('discovers members through the client addresses that other members report', async () => {
    const [a = 0, b = 0] = await freePorts(2)
    const members = [listed('n1', `127.0.0.1:${a}`), listed('n2', `127.0.0.1:${b}`)]
    await serve(b, JSON.stringify(report('n2', members)))
    const first = await serve(a, JSON.stringify(report('n1', members)))
    expect((await fetchCluster([first], 1000)).map(({ endpoint, name }) => [endpoint, name])).toEqual([
      [`127.0.0.1:${a}`, 'n1'],
      [`127.0.0.1:${b}`, 'n2'],
    ])
  })

  it('lists a member whose client address is unknown', async () => {
    const [a = 0] = await freePorts(1)
    const first = await serve(a, JSON.stringify(report('n1', [listed('n1', ''), listed('n2', '')])))
    expect(await fetchCluster([first], 1000)).toMatchObject([
      { name: 'n1' },
      { endpoint: '', name: 'n2', status: null, error: expect.stringMatching(/not known/) },
    ])
  })

  it('merges the only unreachable endpoint and the only missing member into one named row', async () => {
    const [a = 0, closed = 0] = await freePorts(2)
    const first = await serve(a, JSON.stringify(report('n1', [listed('n1', ''), listed('n2', '')])))
    expect(await fetchCluster([first, `127.0.0.1:${closed}`], 1000)).toMatchObject([
      { name: 'n1' },
      { endpoint: `127.0.0.1:${closed}`, name: 'n2', status: null },
    ])
  })
})

describe('an unreachable endpoint', () => {
  it('fetchCluster labels an unreachable endpoint with the name of the member at that address', async () => {
    const [a = 0, closed = 0] = await freePorts(2)
    const down = `127.0.0.1:${closed}`
    const first = await serve(a, JSON.stringify(report('n1', [listed('n1', `127.0.0.1:${a}`), listed('n2', down)])))
    expect(await fetchCluster([first, down], 1000)).toMatchObject([{ name: 'n1' }, { endpoint: down, name: 'n2', status: null }])
    expect(await fetchCluster([first], 1000)).toMatchObject([{ name: 'n1' }, { endpoint: down, name: 'n2', status: null }])
  })
})

describe('fetchStatus', () => {
  it.each([
    ['{"a":1}', 200, /not a status/],
    ['[]', 200, /not a status/],
    ['null', 200, /not a status/],
    ['<html>', 200, /not JSON/],
    ['x'.repeat(1_100_000), 200, /too long/],
    ['', 404, /HTTP 404/],
  ])('reports an error for the body %.10j with HTTP status %i', async (body, code, error) => {
    const [port = 0] = await freePorts(1)
    expect(await fetchStatus(await serve(port, body, code), 1000)).toMatchObject({ status: null, error: expect.stringMatching(error) })
  })
})

describe('lagOf', () => {
  it("lagOf returns the highest commit index of any member minus this member's applied index", () => {
    const of = (commitIndex: number, appliedIndex: number) => ({
      endpoint: 'e',
      name: 'n',
      status: report('n', [], { commitIndex, appliedIndex }),
      error: null,
    })
    const [ahead, behind, down] = [of(10, 9), of(7, 7), { endpoint: 'e', name: '', status: null, error: 'x' }]
    expect([ahead, behind, down].map((one) => lagOf(one, [ahead, behind, down]))).toEqual([1, 3, 0])
  })
})
