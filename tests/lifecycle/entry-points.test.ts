/** Tests the guarantees of the member lifecycle at every entry point. */
import { rename, rm } from 'node:fs/promises'
import { describe, expect, it } from 'vitest'
import { simulatedSite } from './simulated-site.js'
import { ENTRY_POINTS, type EntryPoint, type Node, nodeSite, type Site } from './sites.js'

const REAL = Object.keys(ENTRY_POINTS) as EntryPoint[]
const LONG_TIMEOUT = { timeout: 60_000 }

/** Starts three members and increments the counter on each, which ensures that all have joined the same cluster. */
async function startAll(site: Site) {
  const nodes = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
  for (const node of nodes) await node.add()
  return nodes
}

/** Injects a shortage of disk space or descriptors, and writes until it is logged. `highest` resolves to the highest acknowledged sum. */
async function starve(site: Site, node: Node, code: 'ENOSPC' | 'EMFILE', logged: string) {
  const sums = [Promise.resolve(await node.add())]
  site.starve(code)
  const writeAndInspect = () => {
    sums.push(node.add().catch(() => 0))
    return site.log()
  }
  await expect.poll(writeAndInspect, LONG_TIMEOUT).toContain(logged)
  return { highest: Promise.all(sums).then((all) => Math.max(...all)) }
}

/** Causes a shortage, ends it, and checks that every member serves again. Returns the log. */
async function survives(site: Site, nodes: readonly [Node, ...Node[]], code: 'ENOSPC' | 'EMFILE', logged: string) {
  const { highest } = await starve(site, nodes[0], code, logged)
  site.starve(null)
  const acknowledged = await highest
  for (const node of nodes) await expect.poll(() => node.add(), LONG_TIMEOUT).toBeGreaterThan(acknowledged)
  return site.log()
}

const SHORTAGES = [
  ['ENOSPC', 'the disk is full'],
  ['EMFILE', 'out of file descriptors'],
] as const

describe.each([...REAL, 'simulator'] as const)('%s', (entryPoint) => {
  const openSite = (): Promise<Site> => (entryPoint === 'simulator' ? simulatedSite() : nodeSite(entryPoint))

  it('repairs a lost log', async () => {
    const site = await openSite()
    const [, , m3] = await startAll(site)
    await m3.close()
    await site.loseLog('m3')
    expect(await (await site.start('m3')).add()).toBe(4)
    expect(site.log()).toContain('repair: fetching the state')
  })

  it('detects a rolled-back directory while it runs, and reopens', async () => {
    const site = await openSite()
    const [, , first] = await startAll(site)
    await first.close()
    const rollBack = await site.copy('m3')
    const second = await site.start('m3')
    for (const sum of [4, 5]) expect(await second.add()).toBe(sum)
    await second.close()
    await rollBack()
    const third = await site.start('m3')
    await expect.poll(() => site.log(), LONG_TIMEOUT).toContain('repair: fetching the state')
    expect(await third.add()).toBe(6)
  })

  it.each(SHORTAGES)('pauses writes during %s errors, and resumes when they end', async (code, logged) => {
    const site = await openSite()
    expect(await survives(site, await startAll(site), code, logged)).not.toContain('fatal error')
  })

  it('stops when its data directory is removed', async () => {
    const site = await openSite()
    const [, , m3] = await startAll(site)
    await site.erase('m3')
    expect(await m3.stopped).toMatchObject({ code: 'DATA_DIRECTORY' })
  })

  it('allows a mistyped initial member list to be corrected', async () => {
    const site = await openSite()
    const mistyped = await site.start('m1', { members: { m2: site.spare }, givesUp: true }).catch(() => null)
    await mistyped?.close()
    const [m1] = await startAll(site)
    expect((await m1.view()).addresses).not.toContain(site.spare)
  })

  it('announces its new address after a restart at that address', async () => {
    const site = await openSite()
    const [m1, , m3] = await startAll(site)
    await m3.close()
    await site.start('m3', { members: { m3: site.spare } })
    await expect.poll(async () => (await m1.view()).addresses, LONG_TIMEOUT).toContain(site.spare)
  })

  it('refuses to start a wiped member that its peers remember, and writes no files', async () => {
    const site = await openSite()
    const [, , m3] = await startAll(site)
    await m3.close()
    await site.erase('m3')
    await expect(site.start('m3')).rejects.toMatchObject({ code: 'DISK_REPLACED', hint: expect.stringContaining('replaceMember("m3")') })
    expect(await site.files('m3')).toEqual([])
  })

  it('accepts a membership change at a follower', async () => {
    const site = await openSite()
    const [m1, m2, m3] = await startAll(site)
    await ((await m1.view()).isLeader ? m2 : m1).addLearner(site.spare)
    await expect.poll(async () => (await m3.view()).addresses, LONG_TIMEOUT).toContain(site.spare)
  })
})

describe.each(REAL)('%s', (entryPoint) => {
  it('logs and exports metrics', async () => {
    const site = await nodeSite(entryPoint)
    const node = await site.start('m1', { alone: true })
    await node.add()
    expect(site.log()).toMatch(/"role":"leader".*"leaderName":"m1"/)
    const metrics = await node.metrics?.()
    for (const line of [/^balsa_has_leader 1$/m, /^balsa_disk_full 0$/m, /^balsa_disk_written_bytes_total [1-9]/m])
      expect(metrics).toMatch(line)
  })

  it.each(['close', 'a fatal error'])('does not report that it leads after %s', async (cause) => {
    const site = await nodeSite(entryPoint)
    const node = await site.start('m1', { alone: true })
    await node.add()
    await (cause === 'close' ? node.close() : site.erase('m1'))
    await node.stopped
    expect(site.log()).toMatch(/"role":"follower".*the member has stopped/)
    // A store that has stopped may refuse to report its status.
    expect((await node.view().catch(() => null))?.isLeader).not.toBe(true)
  })

  it('lets a wiped member rejoin after replaceMember, even if it first started while its peers were down', async () => {
    const site = await nodeSite(entryPoint)
    await Promise.all((await startAll(site)).map((node) => node.close()))
    await site.erase('m3')
    await (await site.start('m3', { givesUp: true }).catch(() => null))?.close()
    const [m1] = await Promise.all([site.start('m1'), site.start('m2')])
    await m1.add()
    await m1.replace?.('m3')
    const replacement = await site.start('m3')
    expect(await replacement.add()).toBe(5)
    await replacement.close()
    expect(await (await site.start('m3')).add()).toBe(6)
  })

  it('reports a second cluster after two wiped members bootstrap again, and advises keeping all data', async () => {
    const site = await nodeSite(entryPoint)
    const nodes = await startAll(site)
    await expect.poll(() => site.log().match(/peer connected/g)?.length, LONG_TIMEOUT).toBeGreaterThanOrEqual(6)
    await Promise.all(nodes.map((node) => node.close()))
    await Promise.all([site.erase('m1'), site.erase('m2')])
    const logged = site.log().length
    const [m1] = await Promise.all([site.start('m1', { waitForAllMembersMs: 0 }), site.start('m2', { waitForAllMembersMs: 0 })])
    expect(await m1.add()).toBe(1)
    expect(site.log().slice(logged)).toMatch(/bootstrapping a new cluster without having heard from .*m3/)
    await site.start('m3', {}, entryPoint === 'openStore' ? 'balsad' : entryPoint)
    const hint = expect.stringMatching(/^Keep all data directories.*balsactl recover/)
    expect(await m1.stopped).toMatchObject({ code: 'DISK_REPLACED', message: expect.stringContaining('two histories'), hint })
  })

  it('never bootstraps when it is told to join', async () => {
    const site = await nodeSite(entryPoint)
    const starts = ['m1', 'm2'].map((name) => site.start(name, { join: true, givesUp: true }))
    await Promise.all(starts.map((start) => expect(start).rejects.toThrow('no running cluster to join')))
    expect(await site.files('m1')).toEqual([])
  })

  it.each(['this release', 'a release without the kind file'])(
    'refuses to open a directory with the wrong entry point or member name (written by %s)',
    async (release) => {
      const site = await nodeSite(entryPoint)
      const node = await site.start('m1', { alone: true })
      await node.add()
      await node.close()
      if (release !== 'this release') await rm(site.path('m1', 'kind'))
      const before = await site.files('m1')
      const isStore = (name: string) => name === 'balsad' || name === 'openStore'
      for (const other of REAL.filter((name) => name !== entryPoint && !(isStore(name) && isStore(entryPoint)))) {
        const message = expect.stringMatching(new RegExp(`holds .*${entryPoint}.*, not .*${other}`))
        await expect(site.start('m1', { alone: true }, other)).rejects.toMatchObject({ code: 'DATA_DIRECTORY', message })
      }
      await rename(site.path('m1'), site.path('m2'))
      await expect(site.start('m2')).rejects.toMatchObject({ code: 'IDENTITY_MISMATCH' })
      await rename(site.path('m2'), site.path('m1'))
      expect(await site.files('m1')).toEqual(before)
      expect(await (await site.start('m1', { alone: true })).add()).toBe(2)
    },
  )
})

describe.each(['openStore', 'replicate'] as const)('a single node of %s', (entryPoint) => {
  it.each(SHORTAGES)('pauses writes during %s errors, and resumes when they end', async (code, logged) => {
    const site = await nodeSite(entryPoint)
    expect(await survives(site, [await site.start('m1', { single: true })], code, logged)).not.toContain('fatal error')
  })

  it.each(SHORTAGES)('closes during %s errors, and loses no acknowledged write', async (code, logged) => {
    const site = await nodeSite(entryPoint)
    const node = await site.start('m1', { single: true })
    const { highest } = await starve(site, node, code, logged)
    await node.close()
    site.starve(null)
    expect(await (await site.start('m1', { single: true })).add()).toBeGreaterThan(await highest)
  })

  it('stops when its directory is removed', async () => {
    const site = await nodeSite(entryPoint)
    const node = await site.start('m1', { single: true })
    await site.erase('m1')
    expect(await node.stopped).toMatchObject({ code: 'DATA_DIRECTORY' })
    await expect(node.add()).rejects.toThrow(site.path('m1'))
  })

  it.each([{ single: true }, { alone: true }])('grows into a three-member cluster after starting with %j', async (start) => {
    const site = await nodeSite(entryPoint)
    const node = await site.start('m1', start)
    await node.add()
    await node.close()
    const nodes = await startAll(site)
    expect(await nodes[2].add()).toBe(5)
    await nodes[0].close()
    await expect(site.start('m1', { single: true })).rejects.toThrow('is not a single node but member m1')
  })
})
