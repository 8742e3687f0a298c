import { rm } from 'node:fs/promises'
import { crc32, NodeFileSystem, openDataDirectory } from '@balsa/host'
import { asTerm, DurableStorage, foundingConfiguration, MemoryFileSystem } from '@balsa/raft'
import { parseConfig, type ServerConfig } from '@balsa/server/internal'
import { describe, expect, it } from 'vitest'
import { temporaryDirectory } from '../../../node/src/local-cluster.test-support.js'
import { startingPoint } from './starting-point.js'

const base = {
  name: 'n2',
  dataDir: '/data',
  state: 'new',
  join: [],
  clusterId: 11,
  memberId: 5,
  members: [],
  advertisePeer: 'b:2380',
} as unknown as ServerConfig
const row = (id: string, name: string, address: string, role: string) => ({ id, name, address, clientAddress: '', role })

/** A fake clock whose timers fire at once and advance the time by their delay. */
function fastClock() {
  let nowMs = 0
  const setTimer = (delayMs: number, callback: () => void) => {
    const immediate = setImmediate(() => {
      nowMs += delayMs
      callback()
    })
    return { cancel: () => clearImmediate(immediate) }
  }
  return { now: () => nowMs, setTimer, defer: setImmediate }
}

function begin(config: ServerConfig, pages: readonly unknown[]) {
  let asked = 0
  const fileSystem = new MemoryFileSystem()
  return startingPoint(config, {
    fileSystem,
    logger: { info: () => undefined, warn: () => undefined },
    get: () =>
      Promise.resolve({ code: 200, body: JSON.stringify({ memberId: '1', ...(pages[Math.min(asked++, pages.length - 1)] as object) }) }),
    clock: fastClock(),
  })
}

describe('startingPoint', () => {
  it('bootstraps a cluster from its flags when the directory is empty', async () => {
    expect(await begin(base, [])).toMatchObject({ clusterId: 11, memberId: 5, members: [] })
  })

  function joinThrough(failureAt: (nowMs: number) => string | null) {
    const clock = fastClock()
    const body = JSON.stringify({ clusterId: 'b', memberId: '1', members: [row('9', 'n2', 'b:2380', 'learner')] })
    const get = async () => {
      const code = failureAt(clock.now())
      return code === null ? { code: 200, body } : Promise.reject(new Error('failed', { cause: { code } }))
    }
    const options = { clock, get, fileSystem: new MemoryFileSystem(), logger: { info: () => undefined, warn: () => undefined } }
    return { clock, start: startingPoint({ ...base, state: 'existing', join: ['a:2379'] }, options) }
  }

  it('joins through a peer whose name resolves only after 20 seconds, and which listens a moment later', async () => {
    const { start } = joinThrough((nowMs) => (nowMs < 20_000 ? 'EAI_AGAIN' : nowMs < 22_000 ? 'ECONNREFUSED' : null))
    expect(await start).toMatchObject({ memberId: 9 })
  })

  it.each([
    ['ENOTFOUND', 30],
    ['ECONNREFUSED', 6],
  ])('gives up joining on %s after %d seconds', async (code, seconds) => {
    const { clock, start } = joinThrough(() => code)
    await expect(start).rejects.toMatchObject({ code: 'CONFIG' })
    expect(clock.now() / 1000).toBeCloseTo(seconds, 0)
  })

  it.each([
    ['the data of etcd', 'member/wal', 'balsactl migrate'],
    ['an incomplete restore', 'store-1', 'balsactl snapshot restore again'],
  ])('refuses a directory with %s instead of bootstrapping an empty cluster', async (_what, folder, hint) => {
    const fileSystem = new MemoryFileSystem()
    await fileSystem.makeDirectory(`/data/${folder}`)
    await expect(startingPoint(base, { fileSystem, logger: { info: () => undefined, warn: () => undefined } })).rejects.toMatchObject({
      code: 'DATA_DIRECTORY',
      hint: expect.stringContaining(hint),
    })
  })

  it.each([
    ['with the newly configured members, if it has promised nothing to the earlier ones', 0],
    ['with the earlier members, once it has shared a term with them', 1],
  ])('after --initial-cluster changes, a member starts %s', async (_what, term) => {
    const dataDir = await temporaryDirectory()
    const told = (second: string) =>
      parseConfig(['--name=n1', `--data-dir=${dataDir}`, `--initial-cluster=n1=127.0.0.1:2380,n2=${second}`], {})
    const [before, now] = [told('127.0.0.1:2480'), told('127.0.0.1:2580')]
    const open = async ({ clusterId, memberId, members }: Pick<ServerConfig, 'clusterId' | 'memberId' | 'members'>) => {
      const directory = await openDataDirectory(dataDir)
      const files = { fileSystem: new NodeFileSystem(), directory: directory.path, crc32 }
      const identity = { clusterId, memberId }
      const storage = await DurableStorage.open({
        ...files,
        identity,
        incarnation: 7,
        initialConfiguration: foundingConfiguration(members),
      })
      return { storage, close: () => storage.close().then(() => directory.close()) }
    }
    const first = await open(before)
    const hardState = { term: asTerm(term), votedFor: null }
    if (term > 0) await first.storage.persist({ sequence: 1, hardState, entries: [], installSnapshot: null, compactBelow: null })
    await first.close()
    const start = await startingPoint(now, { logger: { info: () => undefined, warn: () => undefined } })
    expect(start.clusterId).toBe(term > 0 ? before.clusterId : now.clusterId)
    const second = await open({ ...start, members: now.members })
    expect(second.storage.incarnation).toBe(7)
    expect(second.storage.recovered.baseConfiguration.members).toEqual((term > 0 ? before : now).members)
    await second.close()
    await rm(dataDir, { recursive: true })
  })

  it('a joining member learns its ID from the cluster once the cluster lists it', async () => {
    const initialMember = row('1', 'n1', 'a:2380', 'voter')
    const pages = [
      { clusterId: 'ab', members: [initialMember] },
      { clusterId: 'ab', members: [initialMember, row('c3', 'n2', 'b:2380', 'learner')] },
    ]
    const joining = { ...base, state: 'existing', join: ['a:2379'] } as ServerConfig
    expect(await begin(joining, pages)).toMatchObject({ clusterId: 0xab, memberId: 0xc3, members: [] })
  })

  it.each([
    ['voter', 'learner'],
    ['witness', 'witness'],
  ])('takes the ID of the replacement when the replaced %s has the same name', async (before, after) => {
    const members = [row('1', 'n2', 'b:2380', before), row('2', 'n2', 'b:2380', after)]
    const joining = { ...base, state: 'existing', join: ['a:2379'] } as ServerConfig
    expect(await begin(joining, [{ clusterId: 'ab', members }])).toMatchObject({ memberId: 2 })
  })

  it('a joining member finds its entry in the member list by address when the entry has no name', async () => {
    const members = [row('1', 'n1', 'a:2380', 'voter'), row('c4', '', 'c:2380', 'learner'), row('c5', '', 'b:2380', 'learner')]
    const joining = { ...base, state: 'existing', join: ['a:2379'] } as ServerConfig
    expect(await begin(joining, [{ clusterId: 'ab', members }])).toMatchObject({ memberId: 0xc5 })
  })

  it('if a voter has its name, a joining member waits briefly to be listed as its replacement, or else takes its ID', async () => {
    const old = row('1', 'n2', 'b:2380', 'voter')
    const joining = { ...base, state: 'existing', join: ['a:2379'] } as ServerConfig
    const pages = [
      { clusterId: 'ab', members: [old] },
      { clusterId: 'ab', members: [old, row('2', 'n2', 'b:2380', 'learner')] },
    ]
    expect(await begin(joining, pages)).toMatchObject({ memberId: 2 })
    expect(await begin(joining, pages.slice(0, 1))).toMatchObject({ memberId: 1 })
  })

  it('bootstraps if its listed and advertised hosts resolve to the same address, and retries the DNS lookup', async () => {
    const config = parseConfig(['--initial-cluster=default=http://pod:2380'], {})
    const start = (addresses: string[]) => {
      let lookups = 0
      const resolve = async (host: string) => (host !== 'pod' ? [host] : lookups++ < 2 ? Promise.reject(new Error('ENOTFOUND')) : addresses)
      const logger = { info: () => undefined, warn: () => undefined }
      return startingPoint(config, { fileSystem: new MemoryFileSystem(), logger, resolve, pause: () => Promise.resolve() })
    }
    expect(await start(['::1', '127.0.0.1'])).toMatchObject({ clusterId: config.clusterId })
    await expect(start(['127.0.0.2'])).rejects.toThrow('they resolve to 127.0.0.2 and 127.0.0.1')
  })

  it('fails with CONFIG when it cannot join, and suggests member add if it is not listed', async () => {
    const joining = { ...base, state: 'existing', join: ['a:2379'] } as ServerConfig
    await expect(begin(joining, [{ clusterId: 'ab', members: [row('1', 'n1', 'a:2380', 'voter')] }])).rejects.toMatchObject({
      code: 'CONFIG',
      hint: 'First: balsactl --endpoints a:2379 member add n2 b:2380',
    })
    await expect(begin(joining, ['no status'])).rejects.toMatchObject({ code: 'CONFIG' })
    await expect(begin({ ...joining, join: [] }, [])).rejects.toMatchObject({ code: 'CONFIG' })
  })

  it('names the setting of the first start when no listed member runs', async () => {
    const config = parseConfig(
      [
        '--name=a',
        '--initial-cluster=a=http://a:2380,b=http://b:2380',
        '--initial-cluster-state=existing',
        '--listen-peer-urls=http://0.0.0.0:2380',
        '--insecure',
      ],
      {},
    )
    const logger = { info: () => undefined, warn: () => undefined }
    const get = () => Promise.reject(new Error('refused'))
    const start = startingPoint(config, { fileSystem: new MemoryFileSystem(), logger, clock: fastClock(), get })
    await expect(start).rejects.toMatchObject({
      code: 'CONFIG',
      hint: expect.stringContaining('start once with --initial-cluster-state new'),
    })
  })
})
