import { execFileSync, spawn } from 'node:child_process'
import { copyFile, mkdtemp, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type BalsaError, ManualClock } from '@balsa/raft'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { TlsFiles } from './tls-files.js'
import { pem, pemFile } from './tls.test-support.js'

let folder: string
const at = (name: string): string => join(folder, name)
const names = () => ({ cert: at('cert.pem'), key: at('key.pem'), ca: at('ca.pem') })

async function use(name: string): Promise<void> {
  await copyFile(pemFile(`${name}.key`), at('key.pem'))
  await copyFile(pemFile(`${name}.pem`), at('cert.pem'))
}

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'balsa-tls-'))
  await use('server')
  await copyFile(pemFile('ca.pem'), at('ca.pem'))
})

afterEach(() => rm(folder, { recursive: true }))

describe('TlsFiles', () => {
  it('reads the certificate, key and CA', async () => {
    const { current } = await TlsFiles.read(names())
    expect(current).toEqual({ cert: pem('server.pem'), key: pem('server.key'), ca: pem('ca.pem') })
    expect((await TlsFiles.read({ ...names(), ca: null })).current.ca).toBeUndefined()
  })

  it.each([
    [{ cert: '/no/such/file' }, /^\/no\/such\/file cannot be read: ENOENT/],
    [{ cert: pemFile('server.key') }, /server\.key holds no certificate in PEM/],
    [{ key: pemFile('server.pem') }, /server\.pem holds no private key in PEM/],
    [{ key: pemFile('client.key') }, /cert\.pem and .*client\.key cannot be used: .*key values mismatch/],
  ])('refuses %j, and names the file', async (change, message) => {
    await expect(TlsFiles.read({ ...names(), ...change })).rejects.toMatchObject({
      code: 'CONFIG',
      message: expect.stringMatching(message),
    })
  })

  it.skipIf(process.platform === 'win32')('lets the event loop run while a file hangs (needs a FIFO)', async () => {
    const files = await TlsFiles.read(names())
    await rm(at('ca.pem'))
    execFileSync('mkfifo', [at('ca.pem')])
    // Opening a FIFO waits for its other end. So the shell reports when the check is reading, and then waits for this thread's event loop.
    const script = 'exec 3>"$0"; echo; timeout 10 head -c1 >/dev/null && cat "$1" >&3'
    const writer = spawn('sh', ['-c', script, at('ca.pem'), pemFile('ca.pem')])
    writer.stdout.once('data', () => writer.stdin.on('error', () => undefined).end('\n'))
    expect(await files.refresh()).toBe(true)
  })

  it('reloads a changed file that keeps its size and modification time', async () => {
    const write = async (text: string) => {
      await writeFile(at('ca.pem'), `# ${text}\n${pem('ca.pem')}`)
      await utimes(at('ca.pem'), 1e9, 1e9)
      return (await stat(at('ca.pem'))).ctimeMs
    }
    const before = await write('old')
    const files = await TlsFiles.read(names())
    // Write until the ctime changes, because file timestamps are coarse.
    await vi.waitUntil(async () => (await write('new')) !== before, { timeout: 60_000 })
    expect([await files.refresh(), files.current.ca]).toEqual([true, expect.stringContaining('# new')])
  })

  it('keeps its CAs while their file is partly written', async () => {
    const files = await TlsFiles.read(names())
    for (const whole of ['', pem('ca.pem')]) {
      await writeFile(at('ca.pem'), whole + pem('ca.pem').slice(0, 200))
      await expect(files.refresh()).rejects.toThrow(/ca\.pem holds a certificate that is cut short/)
    }
    expect(files.current.ca).toBe(pem('ca.pem'))
  })

  it('retries refused files even if they have not changed', async () => {
    let isTime = true
    const files = await TlsFiles.read(names(), () => {
      if (!isTime) throw new Error('not yet')
    })
    isTime = false
    await use('client')
    await expect(files.refresh()).rejects.toThrow('not yet')
    expect([await files.refresh(), files.current.cert]).toEqual([false, pem('server.pem')])
    isTime = true
    expect([await files.refresh(), files.current.cert]).toEqual([true, pem('client.pem')])
  })

  it('reloads changed files, and reports unusable ones once while it keeps the old ones', async () => {
    const clock = new ManualClock()
    const files = await TlsFiles.read(names())
    const changed = vi.fn()
    const reported: (string | null)[] = []
    files.onChange(changed)
    files.watch(clock, (failure: BalsaError | null) => reported.push(failure?.message ?? null))
    const poll = async (): Promise<void> => {
      clock.advance(10_000)
      // Wait for the refresh that the timer has started; concurrent calls share it.
      await files.refresh().catch(() => undefined)
    }
    await poll()
    expect(reported).toEqual([])

    await use('client')
    await poll()
    expect(reported).toEqual([null])
    expect(files.current.cert).toBe(pem('client.pem'))
    expect(changed).toHaveBeenCalledTimes(1)

    await writeFile(at('cert.pem'), 'half of a certif')
    await poll()
    expect(reported).toEqual([null, expect.stringMatching(/holds no certificate/)])
    await poll()
    expect(reported).toHaveLength(2)
    expect(files.current.cert).toBe(pem('client.pem'))

    files.close()
    await use('server')
    clock.advance(60_000)
    expect(reported).toHaveLength(2)
  })
})
