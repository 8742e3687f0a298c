/** Causes each alert's fault in running members, and gives their metrics to promtool (Debian: apt-get install prometheus). */
import fs, { readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { NodeFileSystem } from '@balsa/host'
import { KvStateMachine } from '@balsa/machine/internal'
import type { AppliedCommand } from '@balsa/raft'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { Host, openStore } from 'balsa'
import { sampleOf } from 'exposition'
import { MemberCluster } from 'member-cluster'
import { freePorts } from 'test-ports'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { readyCluster } from '../../packages/node/src/local-cluster.test-support.js'
import { ENTRY_POINTS, GROUP, type Node, nothing, put, scrape, temporaryDirectory } from './entry-points.js'
import { expectToFire, hasPromtool, RULES } from './promtool.js'

const PATIENCE_MS = 30_000
const until = (condition: () => boolean | Promise<boolean>): Promise<unknown> => vi.waitUntil(condition, PATIENCE_MS)

/** The alerts that this file fires, by the words with which docs/metrics.md names their entry points. */
const TESTED = {
  All: ['NoLeader', 'FrequentLeaderChanges', 'UnknownOutcomes', 'LowDiskSpace', 'SlowDisk', 'SlowEventLoop'],
  '`Host`': ['GroupNotRunning'],
  Stores: ['DivergedMembers', 'JobsWaiting', 'DeadJobs', 'TlsFailures'],
}

it('docs/metrics.md, deploy/alerts.yaml and these tests have the same alerts', () => {
  const page = readFileSync(new URL('../../docs/metrics.md', import.meta.url), 'utf8')
  const documented = [...page.matchAll(/^\| `(Balsa\w+)` \| (.+?) \|/gm)].map(([, alert, entryPoints]) => ({ alert, entryPoints }))
  const tested = Object.entries(TESTED).flatMap(([entryPoints, names]) => names.map((name) => ({ alert: `Balsa${name}`, entryPoints })))
  expect(documented).toEqual(tested)
  expect(readFileSync(RULES, 'utf8').match(/(?<=alert: )\w+/g)).toEqual(tested.map(({ alert }) => alert))
})

async function withRoles(nodes: readonly Node[]): Promise<{ leader: Node; follower: Node }> {
  const [a, b] = nodes as [Node, Node]
  for (const node of nodes) await vi.waitFor(() => node.write(PATIENCE_MS), PATIENCE_MS)
  return (await a.isLeader()) ? { leader: a, follower: b } : { leader: b, follower: a }
}

/** Scrapes while the file system reports this much free space. */
async function withFreeGib(gib: number, node: Node): Promise<string> {
  const real = fs.statfsSync(import.meta.dirname)
  const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue({ ...real, bavail: (gib * 1024 ** 3) / real.frsize })
  syncBuiltinESMExports()
  try {
    return await node.metrics()
  } finally {
    statfs.mockRestore()
    syncBuiltinESMExports()
  }
}

/** Makes each fsync in this thread take 100 ms longer, until disposed. */
async function slowDisk(): Promise<Disposable> {
  const file = await new NodeFileSystem().open(import.meta.filename, 'read')
  await file.close()
  const prototype = Object.getPrototypeOf(file) as typeof file
  const { datasync } = prototype
  return vi.spyOn(prototype, 'datasync').mockImplementation(async function (this: typeof file) {
    await sleep(100)
    await datasync.call(this)
  })
}

describe.skipIf(!hasPromtool).each(Object.entries(ENTRY_POINTS))('on %s', (name, open) => {
  const group = name === 'Host' ? GROUP : undefined

  it('a lost quorum fires BalsaUnknownOutcomes and BalsaNoLeader', async () => {
    const { leader, follower } = await withRoles(await open())
    const before = await leader.metrics()
    await follower.close()
    await expect(leader.write(200)).rejects.toMatchObject({ family: 'unknown' })
    await until(async () => !(await leader.isLeader()))
    const after = await leader.metrics()
    expectToFire('BalsaUnknownOutcomes', { before, after, group })
    expectToFire('BalsaNoLeader', { before, after, group })
  })

  it('handovers, a full disk, a slow disk and a blocked event loop each fire their alert', async () => {
    const nodes = await open()
    const { leader: watched } = await withRoles(nodes)
    const before = await watched.metrics()
    for (let handovers = 0; handovers < 4; handovers++) {
      const { leader, follower } = await withRoles(nodes)
      await leader.handOver(follower.name)
    }
    await withRoles(nodes)
    const afterHandovers = await watched.metrics()
    const space = { before: await withFreeGib(100, watched), after: await withFreeGib(1, watched) }
    {
      using _slow = await slowDisk()
      for (let writes = 0; writes < 3; writes++) await watched.write(PATIENCE_MS)
    }
    // A window has up to 150 samples, so one stall would not reach the 99th percentile.
    for (let stalls = 0; stalls < 3; stalls++) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400)
      await sleep(10)
    }
    const after = await watched.metrics()
    expectToFire('BalsaFrequentLeaderChanges', { before, after: afterHandovers, group })
    expectToFire('BalsaLowDiskSpace', space)
    expectToFire('BalsaSlowDisk', { before: afterHandovers, after })
    expectToFire('BalsaSlowEventLoop', { before, after, mayFireBefore: true })
  })
})

it.skipIf(!hasPromtool)('on Host, a group that fails to open fires BalsaGroupNotRunning', async () => {
  const [port] = await freePorts(1)
  const options = { id: 'a', hosts: { a: `127.0.0.1:${port}` }, dataDir: await temporaryDirectory(), logger: SILENT_LOGGER }
  await using healthy = await Host.open({ ...options, stateMachine: nothing })
  for (const name of [GROUP, 'other']) await healthy.create(name)
  const before = await healthy.metrics()
  await healthy.close()
  const stateMachine = ({ name }: { readonly name: string }) => (name === GROUP ? expect.unreachable('no such table') : nothing())
  await using host = await Host.open({ ...options, stateMachine })
  await Promise.allSettled([host.group(GROUP), host.group('other')])
  expectToFire('BalsaGroupNotRunning', { before, after: await host.metrics(), group: GROUP })
})

/** Corrupts one value, as faulty memory would. */
class FaultyMachine extends KvStateMachine {
  override apply(batch: readonly AppliedCommand[]): ReturnType<KvStateMachine['apply']> {
    const misread = (command: Uint8Array): Uint8Array => {
      const at = Buffer.from(command).indexOf('misread')
      return at < 0 ? command : command.with(at, 0)
    }
    return super.apply(batch.map((entry) => ({ ...entry, command: misread(entry.command) })))
  }
}

describe.skipIf(!hasPromtool)('on a store', () => {
  it('a member that applies a command differently fires BalsaDivergedMembers', async () => {
    const cluster = await MemberCluster.start(2, (at) => ({
      divergenceCheckMs: 50,
      ...(at === 1 && { stateMachine: new FaultyMachine() }),
    }))
    onTestFinished(() => cluster.close())
    await cluster.ready()
    const good = cluster.members[0] ?? expect.unreachable()
    const before = await scrape(good)
    await put(cluster.leader(), 'misread', PATIENCE_MS)
    await until(() => good.divergence !== null)
    expectToFire('BalsaDivergedMembers', { before, after: await scrape(good) })
  })

  it('a job without a worker fires BalsaJobsWaiting, and one that has failed for good BalsaDeadJobs', async () => {
    await using store = await openStore({ dataDir: await temporaryDirectory() })
    const before = await store.metrics()
    await store.queue('idle').add('late')
    const failing = store.queue('failing', { attempts: 1 })
    failing.work(() => expect.unreachable('no such address'), { onError: () => undefined })
    await failing.add('mail')
    await until(async () => (await failing.counts()).dead === 1)
    const tenMinutesLater = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 600_000)
    const after = await store.metrics().finally(() => tenMinutesLater.mockRestore())
    expectToFire('BalsaJobsWaiting', { before, after })
    expectToFire('BalsaDeadJobs', { before, after })
  })

  it('a client that sends no valid handshake fires BalsaTlsFailures', async () => {
    const cluster = await readyCluster(1, true)
    onTestFinished(() => cluster.close())
    const member = cluster.leader()
    const render = (): string => member.metrics.registry.render()
    const before = render()
    const { hostname, port } = new URL(`https://${member.clientAddress}`)
    // The header of a TLS handshake record, and then a message of an unknown type.
    const socket = connect(Number(port), hostname).on('error', () => undefined)
    onTestFinished(() => void socket.destroy())
    socket.write(Uint8Array.of(0x16, 3, 1, 0, 4, 0xff, 0, 0, 0))
    await until(() => sampleOf(render(), 'balsa_client_connections_cut_total', { reason: 'tls' }) > 0)
    expectToFire('BalsaTlsFailures', { before, after: render() })
  })
})
