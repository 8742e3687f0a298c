// @ts-check
/** Runs balsad and balsactl as processes, and checks output, exit codes, signals and pipes. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { root } from '../../scripts/processes.mjs'

const program = (/** @type {string} */ name) => join(root, `packages/balsa/bin/${name}.js`)
const directory = mkdtempSync(join(tmpdir(), 'balsa-programs-'))
/** The environment without the developer's BALSA_ variables, which would act as flags or cause warnings. */
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('BALSA_')))
/** @type {Set<import('node:child_process').ChildProcess>} */
const running = new Set()
after(() => {
  for (const child of running) child.kill('SIGKILL')
  rmSync(directory, { recursive: true, force: true })
})

/** @param {string} name @param {readonly string[]} args @param {string} [shell] appended to the command line, for a pipe */
function start(name, args, shell) {
  const command = [process.execPath, program(name), ...args]
  const child =
    shell === undefined
      ? spawn(process.execPath, command.slice(1), { env })
      : spawn('bash', ['-o', 'pipefail', '-c', `"$@" ${shell}`, 'x', ...command], { env })
  running.add(child)
  const run = { child, out: '', err: '', exited: /** @type {Promise<number | null>} */ (Promise.resolve(null)) }
  child.stdout.on('data', (data) => (run.out += data))
  child.stderr.on('data', (data) => (run.err += data))
  run.exited = /** @type {Promise<number | null>} */ (
    new Promise((resolve) => {
      child.once('close', (code) => {
        running.delete(child)
        resolve(code)
      })
    })
  )
  return run
}

/** @param {string} name @param {readonly string[]} args @param {string} [shell] */
async function finish(name, args, shell) {
  const run = start(name, args, shell)
  return { code: await run.exited, out: run.out, err: run.err }
}

/** @param {string} name */
async function memberFlags(name) {
  const [peer, client] = [await pickPort(), await pickPort()]
  const flags = [
    '--data-dir',
    join(directory, name),
    '--listen-peer-urls',
    `127.0.0.1:${peer}`,
    '--listen-client-urls',
    `127.0.0.1:${client}`,
  ]
  return { flags, endpoint: `127.0.0.1:${client}`, dataDir: join(directory, name) }
}

/** Waits for a text in the output. @param {ReturnType<typeof start>} run @param {RegExp} pattern */
async function printed(run, pattern) {
  const hasPrinted = () => {
    if (pattern.test(run.out + run.err)) return true
    assert.equal(run.child.exitCode, null, 'it has ended')
    return false
  }
  await until(hasPrinted, { what: `${pattern}` }).catch((error) => assert.fail(`${error.message}; it said:\n${run.out}${run.err}`))
}

test('balsad prints a ready line, exits with 0 at SIGTERM or SIGINT, and unlocks its directory', async () => {
  const { flags, endpoint, dataDir } = await memberFlags('one')
  for (const signal of /** @type {const} */ (['SIGTERM', 'SIGINT'])) {
    const daemon = start('balsad', flags)
    await printed(
      daemon,
      /^ready: default \(member 6e7b3532385e, cluster [0-9a-f]{12} of 1\), clients and web console at http:\/\/\S+, peers at \S+, data in \S+, pid \d+\n/m,
    )
    assert.equal(daemon.out.trimEnd().split('\n').length, 1)
    // SIGUSR1 must not start the debugger, which would print a line that is not JSON.
    daemon.child.kill('SIGUSR1')
    const put = await finish('balsactl', ['--endpoints', endpoint, 'put', 'key', signal])
    assert.deepEqual(put, { code: 0, out: 'OK\n', err: '' })
    daemon.child.kill(signal)
    // Send the signal twice, as happens when both the terminal and a wrapper process send it.
    daemon.child.kill(signal)
    assert.equal(await daemon.exited, 0, daemon.err)
    for (const line of daemon.err.trimEnd().split('\n')) assert.equal(JSON.parse(line).member, 'default')
    assert.deepEqual(
      readdirSync(dataDir).filter((name) => name.startsWith('lock-')),
      [],
    )
  }
})

test('balsad exits at SIGTERM and after an uncaught exception, although its log pipe is blocked', async () => {
  const { flags } = await memberFlags('unread')
  const preload = join(directory, 'clog.cjs')
  writeFileSync(preload, `process.stderr.write('x'.repeat(4e6)); process.on('SIGUSR2', () => { throw new Error('a bug') })`)
  for (const [signal, code] of /** @type {const} */ ([
    ['SIGTERM', 0],
    ['SIGUSR2', 1],
  ])) {
    const child = spawn(process.execPath, ['-r', preload, program('balsad'), ...flags], { env })
    running.add(child)
    await once(child.stdout, 'data')
    child.kill(signal)
    await until(() => child.exitCode !== null, { what: `the end by ${signal}` })
    assert.equal(child.exitCode, code)
  }
})

test('balsad exits with 0 when it is stopped while it waits for a cluster to join', async (t) => {
  const { flags } = await memberFlags('waiting')
  const port = await pickPort()
  const silent = createServer((socket) => socket.on('error', () => undefined).resume())
  t.after(() => silent.close())
  await once(silent.listen(port, '127.0.0.1'), 'listening')
  const daemon = start('balsad', [...flags, `--join=127.0.0.1:${port}`])
  await once(silent, 'connection')
  daemon.child.kill('SIGTERM')
  assert.equal(await daemon.exited, 0, daemon.err)
})

test('a second balsad on the same data directory exits with 1 and one line, and the first keeps running', async () => {
  const { flags, endpoint, dataDir } = await memberFlags('locked')
  const first = start('balsad', flags)
  await printed(first, /^ready: /m)
  const second = await finish('balsad', flags)
  assert.equal(second.code, 1)
  assert.match(
    second.err,
    new RegExp(`^balsad: LOCKED: ${dataDir} is in use by process ${first.child.pid}\\. One process per data directory[^\\n]*\\n$`),
  )
  assert.equal((await finish('balsactl', ['--endpoints', endpoint, 'put', 'a', 'b'])).code, 0)
  // kill -9 may leave the lock file, but it releases the lock.
  first.child.kill('SIGKILL')
  await first.exited
  const third = start('balsad', flags)
  await printed(third, /^ready: /m)
  assert.equal((await finish('balsactl', ['--endpoints', endpoint, 'get', 'a'])).out, 'b\n')
  third.child.kill('SIGTERM')
  assert.equal(await third.exited, 0)
})

test('balsad exits with one line, and with 2 for a wrong flag but 1 for a port in use or an absent address', async (context) => {
  const { flags } = await memberFlags('wrong')
  const taken = createServer()
  const port = await pickPort()
  await new Promise((resolve) => taken.listen(port, '127.0.0.1', () => resolve(null)))
  // Close it even if the test fails, because an open port keeps the process alive.
  context.after(() => taken.close())
  const wrong = [
    ['--nmae', 'x'],
    [...flags, '--election-timeout', '10'],
  ]
  const unusable = [
    [...flags.slice(0, 4), '--listen-client-urls', `127.0.0.1:${port}`],
    // No machine has this address, which is reserved for documentation, so binding fails with EADDRNOTAVAIL.
    [...flags.slice(0, 4), '--listen-client-urls', `192.0.2.1:${port}`, '--insecure', '--log-outputs', '/dev/null'],
  ]
  for (const args of [...wrong, ...unusable]) {
    const { code, out, err } = await finish('balsad', args)
    assert.equal(code, wrong.includes(args) ? 2 : 1, err)
    if (args === unusable[1]) assert.match(err, /EADDRNOTAVAIL/)
    assert.equal(out, '')
    assert.match(err, /^balsad: CONFIG: [^\n]+\n$/)
  }
})

test('--help and --version of both programs need no cluster and exit with 0', async () => {
  for (const name of ['balsad', 'balsactl']) {
    for (const flag of ['--help', '--version']) {
      const { code, out, err } = await finish(name, [flag])
      assert.deepEqual({ code, err }, { code: 0, err: '' })
      assert.ok(out.length > 5)
    }
  }
})

test('balsactl exits quietly when the reader of its pipe closes', async () => {
  const { flags, endpoint } = await memberFlags('pipe')
  const daemon = start('balsad', flags)
  await printed(daemon, /^ready: /m)
  const big = await finish('balsactl', ['--endpoints', endpoint, 'put', 'big', 'x'.repeat(100_000)])
  assert.equal(big.code, 0, big.err)
  for (let at = 0; at < 12; at++) await finish('balsactl', ['--endpoints', endpoint, 'append', 'big', 'x'.repeat(100_000)])
  const cut = await finish('balsactl', ['--endpoints', endpoint, 'get', 'big'], '| head -c 5')
  assert.deepEqual(cut, { code: 0, out: 'xxxxx', err: '' })
  daemon.child.kill('SIGTERM')
  await daemon.exited
})

test('scripts/lab.ts rejects an unwritable results file before it runs', async () => {
  const file = join(directory, 'no-such-folder', 'results.json')
  const lab = spawn(process.execPath, [join(root, 'scripts/lab.ts'), '--no-build', '--filter', 'Killed', '--json', file], { env })
  running.add(lab)
  let [out, err] = ['', '']
  lab.stdout.on('data', (data) => (out += data))
  lab.stderr.on('data', (data) => (err += data))
  const code = await new Promise((resolve) => lab.once('close', resolve))
  running.delete(lab)
  assert.deepEqual([code, out], [2, ''])
  assert.match(err, /^--json: ENOENT: /)
})
