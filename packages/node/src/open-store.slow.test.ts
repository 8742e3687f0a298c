import { execFile } from 'node:child_process'
import { access, mkdir, readdir, readlink, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Member } from '@balsa/server'
import { parseConfig } from '@balsa/server/internal'
import { freePorts } from 'test-ports'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { connect } from './connect.js'
import { temporaryDirectory } from './local-cluster.test-support.js'
import { openStore } from './open-store.js'

let directory: string
let dataDir: string

beforeEach(async () => {
  directory = await temporaryDirectory()
  dataDir = join(directory, 'data')
})
afterEach(() => rm(directory, { recursive: true, force: true }))

describe('openStore', () => {
  it('keeps acknowledged writes across restarts', async () => {
    for (let start = 1; start <= 3; start++) {
      const store = await openStore({ dataDir })
      expect((await store.append('lives', 'x')).valueBytes).toBe(start)
      expect((await store.get('lives'))?.text()).toBe('x'.repeat(start))
      await store.close()
      await store.close()
    }
  })

  it.each([
    [256, [expect.stringMatching(/may use 256 MiB of memory, and a member needs 512 MiB/)]],
    [512, []],
    [0, []],
  ])('warns only of a container with too little memory (limit: %i MiB)', async (mebibytes, warnings) => {
    onTestFinished(() => void vi.restoreAllMocks())
    vi.spyOn(process, 'constrainedMemory').mockReturnValue(mebibytes * 2 ** 20)
    const emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    await (await openStore({ dataDir })).close()
    expect(emitWarning.mock.calls.map(([message]) => message)).toEqual(warnings)
  })

  it('handles a large import in a script passed to node -e', async () => {
    const program = `
      import { openStore } from ${JSON.stringify(new URL('../../balsa/dist/index.js', import.meta.url).href)}
      const store = await openStore({ dataDir: ${JSON.stringify(dataDir)} })
      const puts = (round) => Array.from({ length: 128 }, (_, at) => ({ type: 'put', key: at + '/' + round, value: 'v' }))
      await Promise.all(Array.from({ length: 200 }, (_, round) => store.transaction({ success: puts(round) })))
      await store.close()
      console.log('closed')`
    expect((await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])).stdout).toBe('closed\n')
  })

  it('locks its directory until it is closed', async () => {
    await using store = await openStore({ dataDir })
    await expect(openStore({ dataDir })).rejects.toMatchObject({ code: 'LOCKED', family: 'fatal' })
    await store.close()
    await (await openStore({ dataDir })).close()
  })

  it('refuses a directory with an interrupted restore', async () => {
    await mkdir(join(dataDir, 'store-1'), { recursive: true, mode: 0o700 })
    await expect(openStore({ dataDir })).rejects.toMatchObject({ code: 'DATA_DIRECTORY', hint: expect.stringContaining('restore again') })
  })

  it('keeps all keys across a restart with a small maxLogBytes', async () => {
    const store = await openStore({ dataDir, maxLogBytes: 10_000 })
    for (let at = 0; at < 100; at++) await store.put(`k${at}`, 'v'.repeat(200))
    await store.close()
    const again = await openStore({ dataDir })
    expect((await again.get('k99'))?.value.length).toBe(200)
    expect((await again.get('k0'))?.value.length).toBe(200)
    await again.close()
  })

  it('rejects with ABORTED for an aborted signal, and leaves the directory unlocked', async () => {
    await expect(openStore({ dataDir, signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED', family: 'refused' })
    await (await openStore({ dataDir })).close()
  })

  it('rejects an invalid deadlineMs, and leaves the directory unlocked', async () => {
    await expect(openStore({ dataDir, deadlineMs: Number.NaN })).rejects.toMatchObject({ code: 'INVALID', family: 'refused' })
    await (await openStore({ dataDir })).close()
  })

  it('closes all its files when opening fails on a corrupt file', async ({ skip }) => {
    await (await openStore({ dataDir })).close()
    await writeFile(join(dataDir, 'peers'), 'none')
    await expect(openStore({ dataDir })).rejects.toMatchObject({ code: 'CORRUPT', message: expect.stringContaining('peers') })
    skip(process.platform !== 'linux', 'only Linux lists the open files')
    const open = await readdir('/proc/self/fd')
    const paths = await Promise.all(open.map((name) => readlink(`/proc/self/fd/${name}`).catch(() => '')))
    expect(paths.filter((path) => path.startsWith(dataDir))).toEqual([])
  })

  it('rejects a missing or empty dataDir with a hint', async () => {
    for (const options of [{}, { dataDir: '' }])
      await expect(openStore(options as never)).rejects.toMatchObject({ code: 'DATA_DIRECTORY', hint: expect.stringContaining('dataDir') })
  })

  it('rejects invalid options without creating the directory', async () => {
    for (const options of [undefined, dataDir, { dataDir, maxLogBytes: '10' }])
      await expect(openStore(options as never)).rejects.toMatchObject({ code: 'INVALID', hint: expect.stringContaining('dataDir') })
    const misspelt = { dataDir, deadlinems: 5 }
    await expect(openStore(misspelt)).rejects.toMatchObject({
      code: 'INVALID',
      message: expect.stringContaining('did you mean deadlineMs?'),
    })
    await expect(access(dataDir)).rejects.toMatchObject({ code: 'ENOENT' })
  })

  it('rejects calls after close', async () => {
    const store = await openStore({ dataDir })
    await store.close()
    await expect(store.put('a', 'b')).rejects.toMatchObject({ code: 'STOPPED' })
  })

  it('writes a directory that balsad can serve with default flags', async () => {
    const store = await openStore({ dataDir })
    await store.put('from', 'the store')
    await store.close()
    const [peer = 0, client = 0] = await freePorts(2)
    const flags = [`--data-dir=${dataDir}`, `--listen-peer-urls=127.0.0.1:${peer}`, `--listen-client-urls=127.0.0.1:${client}`]
    const config = parseConfig([...flags, '--initial-advertise-peer-urls=127.0.0.1:2380'], {})
    await using member = await Member.start(config)
    await using remote = await connect({ endpoints: [config.advertiseClient] })
    expect((await remote.get('from'))?.text()).toBe('the store')
    expect(member.status().role).toBe('leader')
  })
})
