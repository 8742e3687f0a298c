import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { openDataDirectory } from './data-directory.js'

let root = ''
const children: ChildProcess[] = []
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'balsa-lock-'))
})
afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL')
  fs.rmSync(root, { recursive: true, force: true })
})

function pretendPlatform(value: string): void {
  const { platform } = process
  Object.defineProperty(process, 'platform', { value })
  onTestFinished(() => void Object.defineProperty(process, 'platform', { value: platform }))
}

const noPause = { pause: async () => undefined }

/** Starts a process that tries the lock, prints the result, and holds the lock until it is killed. */
async function startHolder(path: string): Promise<{ readonly child: ChildProcess; readonly answer: string }> {
  const module = new URL('../../dist/fs/data-directory.js', import.meta.url)
  if (!fs.existsSync(fileURLToPath(module))) throw new Error('build first: npm run build')
  const program = `
    const { openDataDirectory } = await import(${JSON.stringify(module.href)})
    try { await openDataDirectory(${JSON.stringify(path)}); console.log('locked') } catch (error) { console.log(error.code + ' ' + error.message) }
    setInterval(() => {}, 1000)`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['ignore', 'pipe', 'inherit'] })
  children.push(child)
  const answer = await new Promise<string>((resolve) => child.stdout?.once('data', (data: Buffer) => resolve(data.toString().trim())))
  return { child, answer }
}

const killed = (child: ChildProcess): Promise<void> =>
  new Promise((resolve) => {
    child.once('exit', () => resolve())
    child.kill('SIGKILL')
  })

describe('openDataDirectory', () => {
  it("does not release the next owner's lock when it is closed twice", async () => {
    const first = await openDataDirectory(root)
    await first.close()
    const second = await openDataDirectory(root)
    await first.close()
    await expect(openDataDirectory(root, noPause)).rejects.toMatchObject({ code: 'LOCKED' })
    await second.close()
  })

  it('waits for a lock that its owner has released but a child process still holds', async ({ skip }) => {
    skip(process.platform !== 'linux', 'needs flock(1)')
    const child = spawn('flock', [root, 'cat'], { stdio: ['pipe', 'pipe', 'inherit'] })
    children.push(child)
    child.stdin.write('locked')
    await once(child.stdout, 'data')
    let pausedMs = 0
    const pause = async (ms: number) => {
      pausedMs += ms
      if (pausedMs < 500 || child.stdin.writableEnded) return
      child.stdin.end()
      await once(child, 'exit')
    }
    await (await openDataDirectory(root, { pause })).close()
    expect(pausedMs).toBeGreaterThanOrEqual(500)
  })

  it('reports DISK_FULL if there is no space for the lock', async ({ skip }) => {
    skip(process.platform === 'darwin', 'on macOS the lock needs no socket')
    const listen = vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server) {
      this.emit('error', Object.assign(new Error('listen ENOSPC'), { code: 'ENOSPC' }))
      return this
    })
    const opened = openDataDirectory(join(root, 'data'))
    await expect(opened.finally(() => listen.mockRestore())).rejects.toMatchObject({ code: 'DISK_FULL' })
  })

  it('creates a directory that only its owner can access, and unlocks it on close', async () => {
    const path = join(root, 'new/data')
    const directory = await openDataDirectory(path)
    expect(directory.path).toBe(path)
    if (process.platform !== 'win32') expect(fs.statSync(path).mode & 0o777).toBe(0o700)
    await directory.close()
    expect(fs.readdirSync(path)).toEqual([])
    await (await openDataDirectory(path)).close()
  })

  it('locks a long path without /proc, as on macOS', async ({ skip }) => {
    skip(process.platform === 'win32', 'needs Unix sockets')
    pretendPlatform('darwin')
    const path = join(root, 'x'.repeat(150))
    const directory = await openDataDirectory(path)
    await expect(openDataDirectory(path, noPause)).rejects.toMatchObject({ code: 'LOCKED' })
    await directory.close()
    expect(fs.readdirSync(path)).toEqual([])
  })

  it('locks with a named pipe and ignores modes, as on Windows', async ({ skip }) => {
    skip(process.platform !== 'linux', 'imitates Windows on Linux')
    pretendPlatform('win32')
    const listen = Reflect.get(Server.prototype, 'listen') as (options: object, done: unknown) => Server
    // A Unix socket stands in for the named pipe, because both refuse a second listener.
    const spy = vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server, { path }: { path: string }, done) {
      expect(path.startsWith('\\\\.\\pipe\\')).toBe(true)
      return listen.call(this, { path: join(root, path.slice(-16)) }, done)
    })
    onTestFinished(() => spy.mockRestore())
    fs.chmodSync(root, 0o777)
    const directory = await openDataDirectory(root, { onWarning: (message) => expect.fail(message) })
    await expect(openDataDirectory(root)).rejects.toMatchObject({ code: 'LOCKED' })
    await (await openDataDirectory(join(root, 'other'))).close()
    await directory.close()
    await (await openDataDirectory(root)).close()
  })

  it('refuses a second use in the same process', async ({ skip }) => {
    skip(process.platform === 'win32', 'on Windows the lock names no process')
    const directory = await openDataDirectory(join(root, 'data'))
    await expect(openDataDirectory(join(root, 'data'), noPause)).rejects.toMatchObject({
      code: 'LOCKED',
      message: expect.stringContaining(String(process.pid)),
      hint: expect.stringContaining('this process'),
    })
    await directory.close()
  })

  it('refuses a second process and names the holder, even a stopped one, until the holder is killed', async ({ skip }) => {
    skip(process.platform === 'win32', 'Windows has no SIGSTOP, and its lock names no process')
    const path = join(root, 'data')
    const { child, answer } = await startHolder(path)
    expect(answer).toBe('locked')
    await expect(openDataDirectory(path, noPause)).rejects.toMatchObject({
      code: 'LOCKED',
      message: expect.stringContaining(`process ${child.pid}`),
    })
    child.kill('SIGSTOP')
    await expect(openDataDirectory(path, noPause)).rejects.toMatchObject({ code: 'LOCKED' })
    await killed(child)
    const directory = await openDataDirectory(path)
    expect(fs.readdirSync(path)).toEqual([expect.stringContaining(`lock-${process.pid}-`)])
    expect((await startHolder(path)).answer).toMatch(new RegExp(`^LOCKED .*process ${process.pid}`))
    await directory.close()
  })

  it('stays locked by a node:cluster worker that has been disconnected but still runs', async () => {
    const [path, program] = [join(root, 'data'), join(root, 'program.mjs')]
    const text = `
      import cluster from 'node:cluster'
      import { openDataDirectory } from ${JSON.stringify(new URL('../../dist/fs/data-directory.js', import.meta.url).href)}
      if (cluster.isPrimary) {
        const worker = cluster.fork()
        worker.once('message', () => worker.disconnect()).once('disconnect', () => console.log('disconnected'))
      } else {
        await openDataDirectory(${JSON.stringify(path)})
        process.stdin.resume()
        process.send('locked')
      }`
    fs.writeFileSync(program, text)
    const child = spawn(process.execPath, [program], { stdio: ['pipe', 'pipe', 'inherit'] })
    await once(child.stdout, 'data')
    const second = await openDataDirectory(path, noPause).catch((error: unknown) => error)
    child.stdin.end()
    await once(child, 'exit')
    expect(second).toMatchObject({ code: 'LOCKED' })
  })

  it('grants the lock to at most one of several concurrent callers, and always to a single one', async () => {
    const path = join(root, 'data')
    await (await openDataDirectory(path)).close()
    for (let round = 0; round < 20; round++) {
      const results = await Promise.allSettled(Array.from({ length: 5 }, () => openDataDirectory(path)))
      const winners = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
      expect(winners.length).toBeLessThanOrEqual(1)
      for (const winner of winners) await winner.close()
      await (await openDataDirectory(path)).close()
    }
  })

  it('sees the lock of a process with a longer PID when the path barely fits a socket address', async () => {
    const own = process.pid
    const become = (value: number) => Object.defineProperty(process, 'pid', { value, configurable: true })
    try {
      for (let length = 70; length <= 76; length++) {
        const path = join(root, 'x').padEnd(length, 'x')
        become(1_234_567)
        const directory = await openDataDirectory(path)
        become(1)
        await expect(openDataDirectory(path, noPause)).rejects.toMatchObject({ code: 'LOCKED' })
        await directory.close()
      }
    } finally {
      become(own)
    }
  })

  it('works with a path that is too long for a socket', async () => {
    const path = join(root, 'x'.repeat(100), 'y'.repeat(100))
    const directory = await openDataDirectory(path)
    await expect(openDataDirectory(path, noPause)).rejects.toMatchObject({ code: 'LOCKED' })
    await directory.close()
    expect(fs.readdirSync(path)).toEqual([])
  })
})
