import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { readyCluster } from '../../../node/src/local-cluster.test-support.js'
import { run } from '../cli.test-support.js'

const VALUE = 'balance: 100'
const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path).isFile())

function damage(directory: string, ending: string): void {
  for (const path of filesIn(directory).filter((file) => file.endsWith(ending)))
    writeFileSync(path, readFileSync(path, 'latin1').replaceAll(VALUE, 'balance: 900'), { encoding: 'latin1', flag: 'r+' })
}

async function started(size: number) {
  const cluster = await readyCluster(size)
  const balsactl = (...args: string[]) => run(['--endpoints', cluster.endpoints.join(','), '--timeout', '30s', ...args])
  for (const value of [VALUE, 'later']) expect((await balsactl('put', `key${value.length}`, value)).code).toBe(0)
  return { cluster, balsactl, dataDir: cluster.configs[0]?.dataDir ?? '' }
}

describe('doctor on a stopped directory', () => {
  let source: Awaited<ReturnType<typeof started>>
  beforeAll(async () => {
    source = await started(1)
    await source.cluster.members[0]?.close()
  }, 60_000)
  afterAll(() => source.cluster.close())

  it.each([
    ['nothing', 0, /^ok .*all files are intact/],
    ['.seg', 1, /^problem .*CORRUPT.*\.seg is damaged.*\n +Next: Start the member: it repairs this from its own files/],
    ['.wal', 1, /^problem .*CORRUPT.*wal-.*\n +Next: Start the member: it repairs this/],
  ])('reports the state of a directory and changes no file (corrupted: %s)', async (ending, code, expected) => {
    const directory = mkdtempSync(join(tmpdir(), 'balsa-doctor-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    cpSync(source.dataDir, directory, { recursive: true })
    damage(directory, ending)
    const stamps = () => filesIn(directory).map((path) => [path, statSync(path).ctimeMs])
    const before = stamps()
    expect(await run(['doctor', '--data-dir', directory])).toMatchObject({ code, out: expect.stringMatching(expected) })
    const { out } = await run(['doctor', '--data-dir', directory], { terminal: true })
    expect(out.split('\n').filter((line) => line.length > 80 && line.trim().includes(' '))).toEqual([])
    expect(stamps()).toEqual(before)
  })

  it('reports paths that are not data directories', async () => {
    const { code, out } = await run([
      'doctor',
      '-o',
      'json',
      ...['typo', 'tables'].flatMap((name) => ['--data-dir', join(source.dataDir, name)]),
    ])
    const findings = ['does not exist', 'no identity file'].map((text) => ({ level: 'problem', text: expect.stringContaining(text) }))
    expect([code, JSON.parse(out)]).toMatchObject([1, { healthy: false, findings }])
  })
})

describe('doctor on a running cluster', () => {
  it('finds corruption that no client has read, and later reports the repair and a stopped member', async () => {
    const { cluster, balsactl, dataDir } = await started(3)
    onTestFinished(() => cluster.close())
    const healthy = () =>
      vi.waitFor(
        async () => {
          const { code, out } = await balsactl('doctor')
          expect([code, out.match(/the data file is intact/g)?.length], out).toEqual([0, 3])
          return out
        },
        { timeout: 60_000, interval: 250 },
      )
    await healthy()
    expect((await run(['doctor', '--data-dir', dataDir])).out).toMatch(/LOCKED.*\n.*--endpoints/)
    // Flushes the value to the data file.
    expect((await balsactl('endpoint', 'defrag')).code).toBe(0)
    damage(dataDir, '.seg')
    expect(await balsactl('doctor')).toMatchObject({ code: 1, out: expect.stringMatching(/problem .*seg is damaged/) })
    expect(await healthy()).toMatch(/warning .*repaired earlier/)
    await cluster.members[2]?.close()
    expect(await balsactl('doctor')).toMatchObject({ code: 1, out: expect.stringMatching(/problem .*unreachable/) })
  })

  it('reports alarms, and verifies data files only for a user with the root role', async () => {
    const { cluster, balsactl } = await started(1)
    onTestFinished(() => cluster.close())
    const post = async (path: string, body: object) =>
      expect((await fetch(`http://${cluster.endpoints[0]}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).status).toBe(200)
    await post('maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE' })
    expect(await balsactl('doctor')).toMatchObject({ code: 1, out: expect.stringContaining('active alarms: NOSPACE') })
    await balsactl('alarm', 'disarm')
    for (const name of ['root', 'app']) await post('auth/user/add', { name, password: 'secret' })
    await post('auth/user/grant', { user: 'root', role: 'root' })
    await post('auth/enable', {})
    for (const login of [[], ['--user', 'app:secret']])
      expect((await balsactl('doctor', ...login)).out).toMatch(/warning .*could not check the data file.*\n.*root role/)
    expect((await balsactl('doctor', '--user', 'root:secret')).out).toContain('the data file is intact')
  })
})
