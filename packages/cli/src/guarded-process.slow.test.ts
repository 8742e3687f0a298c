import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { exitCodeOfSignal, type GuardedOptions, runGuarded, Signals } from './guarded-process.js'

const guarded = async (
  options: Omit<GuardedOptions, 'signals' | 'onStartError' | 'atTerminal'>,
  errors: string[] = [],
  atTerminal = false,
): Promise<number> => {
  const signals = new Signals(() => undefined)
  try {
    return await runGuarded({ ...options, atTerminal, signals, onStartError: (text) => void errors.push(text) })
  } finally {
    signals.close()
  }
}

const run = (script: string, controller = new AbortController(), killAfterMs = 10_000, atTerminal = false) =>
  guarded(
    {
      command: [process.execPath, '-e', script],
      environment: { ...process.env, CODE: '42' },
      signal: controller.signal,
      killAfterMs,
    },
    [],
    atTerminal,
  )

function hasEnded(pid: number): boolean {
  try {
    process.kill(pid, 0)
    // A zombie has exited, but has not been reaped yet.
    return readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return true
  }
}

const hasSignals = process.platform !== 'win32'

describe('a guarded process', () => {
  it('passes the environment to the command, and returns its exit code', async () => {
    expect(await run('process.exit(process.env.CODE)')).toBe(42)
  })

  it.runIf(hasSignals)('returns the exit code for the signal that killed the command (needs POSIX signals)', async () => {
    expect(await run('process.kill(process.pid, "SIGUSR2")')).toBe(exitCodeOfSignal('SIGUSR2'))
  })

  it('exits with 127 for a missing program, like a shell', async () => {
    const { signal } = new AbortController()
    const nothing = { environment: {}, signal, killAfterMs: 1 }
    const errors: string[] = []
    expect(await guarded({ command: ['/no/such/program'], ...nothing }, errors)).toBe(127)
    expect(errors).toEqual(['/no/such/program: no such program'])
  })

  it.runIf(hasSignals)('exits with 126 for a program that is not executable, like a shell (needs POSIX permissions)', async () => {
    const errors: string[] = []
    expect(await guarded({ command: ['/'], environment: {}, signal: new AbortController().signal, killAfterMs: 1 }, errors)).toBe(126)
    expect(errors).toEqual(['/: cannot be run (EACCES)'])
  })

  it.runIf(hasSignals).each([false, true])('abort sends SIGTERM, then SIGKILL, to the process tree (terminal: %s)', async (atTerminal) => {
    const directory = mkdtempSync(join(tmpdir(), 'balsa-guarded-'))
    const file = (name: string): string => JSON.stringify(join(directory, name))
    const up = (name: string) => expect.poll(() => existsSync(join(directory, name)), { timeout: 20_000 }).toBe(true)
    const live = 'setInterval(() => 0, 1000)'
    const graceful = new AbortController()
    const first = run(
      `process.on("SIGTERM", () => process.exit(7)); ${live}; fs.writeFileSync(${file('polite')}, "")`,
      graceful,
      10_000,
      atTerminal,
    )
    await up('polite')
    graceful.abort()
    expect(await first).toBe(7)
    const forced = new AbortController()
    const ignoresSigterm = `process.on("SIGTERM", () => 0); ${live}; fs.writeFileSync`
    const child = `${ignoresSigterm}(${file('child')}, String(process.pid))`
    const second = run(
      `child_process.spawn(process.execPath, ["-e", ${JSON.stringify(child)}]); ${ignoresSigterm}(${file('parent')}, "")`,
      forced,
      100,
      atTerminal,
    )
    await up('parent')
    await up('child')
    forced.abort()
    expect(await second).toBe(128 + 9)
    const pid = Number(readFileSync(join(directory, 'child'), 'utf8'))
    await expect.poll(() => hasEnded(pid), { timeout: 20_000 }).toBe(true)
    rmSync(directory, { recursive: true })
  })

  it.runIf(hasSignals).each([
    ['SIGTERM', false],
    ['SIGTERM', true],
    ['SIGQUIT', false],
    ['SIGUSR2', false],
  ] as const)("waits for the command's descendants after forwarding %s (terminal: %s)", async (name, atTerminal) => {
    const directory = mkdtempSync(join(tmpdir(), 'balsa-guarded-'))
    // Removing the directory also ends the worker if the test fails.
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const has = (file: string) => expect.poll(() => existsSync(join(directory, file)), { timeout: 20_000 }).toBe(true)
    const tidyUp = 'touch told; while test -e up; do sleep 0.05; done; sleep 0.2; touch done; exit'
    const worker = `trap '${tidyUp}' ${name.slice(3)}; touch up; while test -e up; do sleep 0.05; done`
    const environment = { PATH: process.env['PATH'], WORKER: worker }
    const command = ['sh', '-c', `ulimit -c 0; cd ${directory}; sh -c "$WORKER" 2>/dev/null; true`]
    const ended = guarded({ command, environment, signal: new AbortController().signal, killAfterMs: 1 }, [], atTerminal)
    const wasDone = ended.then(() => existsSync(join(directory, 'done')))
    await has('up')
    process.emit(name, name)
    await has('told')
    rmSync(join(directory, 'up'))
    expect([await ended, await wasDone]).toEqual([exitCodeOfSignal(name), true])
  })

  it.each([false, true])('kills a child that has its own session, even without ps; at a terminal: %s', async (atTerminal) => {
    const directory = mkdtempSync(join(tmpdir(), 'balsa-guarded-'))
    const file = join(directory, 'pid')
    const controller = new AbortController()
    const start = 'child_process.spawn(process.execPath, ["-e", "setTimeout(() => 0, 60000)"], { detached: true })'
    const ended = run(`fs.writeFileSync(${JSON.stringify(file)}, String(${start}.pid))`, controller, 100, atTerminal)
    await expect.poll(() => existsSync(file) && readFileSync(file, 'utf8') !== '', { timeout: 20_000 }).toBe(true)
    if (process.platform === 'linux') vi.stubEnv('PATH', directory)
    controller.abort()
    await ended.finally(() => vi.unstubAllEnvs())
    await expect.poll(() => hasEnded(Number(readFileSync(file, 'utf8'))), { timeout: 20_000 }).toBe(true)
    rmSync(directory, { recursive: true })
  })

  it('waits for the abort signal if there is no command', async () => {
    const controller = new AbortController()
    const held = guarded({ command: [], environment: {}, signal: controller.signal, killAfterMs: 1 })
    controller.abort()
    expect(await held).toBe(0)
  })
})
