/** What members do and log once the membership has changed, or the cluster was created anew. They use real files and sockets. */
import { Replica } from 'balsa'
import { expect, it, onTestFinished } from 'vitest'
import { Counter, nodeSite, type Start } from './sites.js'

const LONG_TIMEOUT = { timeout: 60_000 }

async function startAll(site: Awaited<ReturnType<typeof nodeSite>>, start: Start = {}) {
  const nodes = await Promise.all([site.start('m1', start), site.start('m2', start), site.start('m3', start)])
  for (const node of nodes) await node.add()
  return nodes
}

it.each(['balsad', 'Replica'] as const)(
  '%s adds and removes a member without alarm, and then replaces a lost disk with the first member list',
  async (entryPoint) => {
    const site = await nodeSite(entryPoint)
    const [m1, m2, m3] = await startAll(site)
    await m1.addVoter?.('m4', site.spare)
    await (await site.start('m4', { members: { m4: site.spare }, join: true })).add()
    await expect.poll(() => site.log(), LONG_TIMEOUT).toMatch(/"voters":"(m\d ?){4}","outgoing":""/)
    await m1.remove?.('m2')
    expect(await m2.stopped).toMatchObject({ code: 'REMOVED' })
    await m3.add()
    const alarms = site.alarms().filter((line) => /^error|refused|malformed|removed/.test(line))
    expect(alarms).toEqual([expect.stringMatching(/^warn this member was removed/)])

    await m3.close()
    await site.erase('m3')
    expect(await (await site.start('m3', { replaceLostDisk: true })).add()).toBe(6)
  },
)

/** Deletes a cluster, and returns a function that brings back the directory of its m3. */
async function deleteCluster(site: Awaited<ReturnType<typeof nodeSite>>, removesM2 = false) {
  const nodes = await startAll(site)
  await expect.poll(() => site.log().match(/peer connected/g)?.length, LONG_TIMEOUT).toBeGreaterThanOrEqual(6)
  if (removesM2) await nodes[2].remove?.('m2')
  await Promise.all(nodes.map((node) => node.close()))
  const bringBack = await site.copy('m3')
  await Promise.all(['m1', 'm2', 'm3'].map(site.erase))
  return bringBack
}

it.each([false, true])('a member of a deleted cluster stops, and its successors serve (it has removed one: %s)', async (removesM2) => {
  const site = await nodeSite('Replica')
  const bringBack = await deleteCluster(site, removesM2)
  const logged = site.log().length
  const [m1, m2, m3] = await startAll(site)
  const connections = () => site.log().slice(logged).split('peer connected').length - 1
  await expect.poll(connections, LONG_TIMEOUT).toBeGreaterThanOrEqual(6)
  await m3.close()
  await bringBack()
  const stale = await site.start('m3')
  expect(await Promise.race([stale.stopped, m1.stopped, m2.stopped])).toMatchObject({ message: expect.stringContaining('know m3') })
  await stale.close()
  expect({ m1: await m1.add(), m2: await m2.add() }).toEqual({ m1: 4, m2: 5 })
})

it('a new cluster token keeps out a member of a deleted cluster, even if the new one has started without that member', async () => {
  const site = await nodeSite('Replica')
  const bringBack = await deleteCluster(site)
  const start = { clusterToken: 'second', waitForAllMembersMs: 0 }
  const [m1, m2] = await Promise.all([site.start('m1', start), site.start('m2', start)])
  await m1.add()
  await bringBack()
  await site.start('m3')
  await expect.poll(() => site.log(), LONG_TIMEOUT).toMatch(/"direction":"outgoing".*CLUSTER_MISMATCH/)
  expect({ m1: await m1.add(), m2: await m2.add() }).toEqual({ m1: 2, m2: 3 })
})

it("a Replica takes the store's timeout option, and finds a replaced member by name", async () => {
  const site = await nodeSite('Replica')
  const options = { members: site.members, stateMachine: () => new Counter(), electionTimeoutMs: 500, replaceLostDisk: true }
  const open = async (id: string) => {
    const replica = await Replica.open({ ...options, id, dataDir: site.path(id) })
    onTestFinished(() => replica.close())
    replica.handlePeerCalls('name', () => Buffer.from(id))
    await replica.waitFor('caught-up')
    return replica
  }
  const twice = { ...options, id: 'm1', dataDir: site.path('m1'), core: { electionTimeoutMs: 600 } }
  await expect(Replica.open(twice)).rejects.toMatchObject({ code: 'CONFIG', message: expect.stringContaining('set twice') })
  const [m1, , m3] = await Promise.all([open('m1'), open('m2'), open('m3')])
  const call = async (name: string) => Buffer.from(await m1.callPeer(name, 'name', new Uint8Array())).toString()
  await expect.poll(() => call('m3'), LONG_TIMEOUT).toBe('m3')
  await m3.close()
  await site.erase('m3')
  const replacement = await open('m3')
  await m1.waitFor('caught-up')
  expect(replacement.id).not.toBe(Replica.idOf('m3'))
  expect(m1.idOf('m3')).toBe(replacement.id)
  await expect.poll(() => call('m3'), LONG_TIMEOUT).toBe('m3')
  await expect(call('m9')).rejects.toMatchObject({ code: 'MEMBER_UNKNOWN' })
})
