// @ts-check
/** Tests the directory lock between real processes. tests/release/directory-lock.long.test.mjs adds the previous release. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { until } from '../support/local-cluster.mjs'
import { appDirectory } from './apps.mjs'
import { contend, deleteClaims, newDirectory, skip, untilClaimed } from './lock-holder.mjs'

const OPTIONS = { timeout: 120_000, skip }
const hasNamespaces = spawnSync('unshare', ['--net', '--pid', '--mount-proc', '--fork', 'true']).status === 0
const CONTAINERS = { ...OPTIONS, skip: skip || (hasNamespaces ? false : 'needs unshare and root') }

/** @type {Record<string, import('./lock-holder.mjs').Surroundings>} */
const ENVIRONMENTS = {
  Linux: {},
  'Linux without a shell': { noShell: true },
  'Linux without sockets': { imitate: 'no-sockets' },
  'Linux without sockets or a shell': { imitate: 'no-sockets', noShell: true },
  macOS: { imitate: 'darwin short-queue' },
  'macOS without a shell': { imitate: 'darwin short-queue', noShell: true },
}

for (const [name, environment] of Object.entries(ENVIRONMENTS)) {
  test(
    `${name}: an owner renews a deleted lock file, keeps the directory while paused, and frees it when killed`,
    OPTIONS,
    async (context) => {
      const directory = newDirectory()
      const owner = await contend(context, directory, environment)
      assert.equal(owner.outcome, 'held')
      deleteClaims(directory)
      await untilClaimed(context, directory)
      // Wait for the contents of a claim that is a regular file.
      const isRecord = environment.imitate === 'no-sockets'
      await until(() => !isRecord || readFileSync(join(directory, readdirSync(directory).join())).length > 0 || undefined, {
        what: 'the record',
      })
      owner.child.kill('SIGSTOP')
      assert.match((await contend(context, directory, environment)).outcome, new RegExp(`^LOCKED .* by process ${owner.child.pid} `))
      await owner.kill()
      const next = await contend(context, directory, environment)
      assert.equal(next.outcome, 'held')
      await next.exit()
      assert.deepEqual(readdirSync(directory), [])
    },
  )
}

for (const imitate of ['', 'darwin']) {
  const system = imitate === '' ? 'Linux' : 'macOS'
  test(`${system}: the owner keeps the directory locked when a clean-up job deletes the lock files`, OPTIONS, async (context) => {
    const directory = newDirectory()
    const owner = await contend(context, directory, { imitate })
    owner.child.kill('SIGSTOP')
    for (const name of readdirSync(directory)) rmSync(join(directory, name))
    assert.match((await contend(context, directory, { imitate })).outcome, /^LOCKED /)
  })
}

for (const name of ['Linux', 'Linux without a shell', 'Linux without sockets', 'macOS']) {
  test(`${name}: a copy of a locked directory is not locked, and the owner has no helper process`, OPTIONS, async (context) => {
    const [directory, copy] = [newDirectory(), newDirectory()]
    const { child } = await contend(context, directory, ENVIRONMENTS[name])
    execFileSync('cp', ['-a', `${directory}/.`, copy])
    assert.equal(readdirSync(copy).length, 1)
    assert.equal((await contend(context, copy, ENVIRONMENTS[name])).outcome, 'held')
    assert.equal(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'), '')
  })
}

test("a directory opens under the user's own flock, and still keeps others out", OPTIONS, async (context) => {
  const directory = newDirectory()
  const owner = await contend(context, directory, { wrapper: ['flock', '-n', directory, 'sh', '-c', '"$@"; true', 'sh'] })
  const second = await contend(context, directory, { noShell: true })
  await owner.exit()
  assert.equal(owner.outcome, 'held')
  assert.match(second.outcome, /^LOCKED /)
})

test('without flock, no acknowledged write is lost if a second process gets in while the owner is paused', OPTIONS, async (context) => {
  const { directory, write, start } = await appDirectory(context)
  write(
    'app.js',
    `import childProcess from 'node:child_process'
    import { syncBuiltinESMExports } from 'node:module'
    const { spawn } = childProcess
    childProcess.spawn = (_, ...rest) => spawn('/missing', ...rest)
    syncBuiltinESMExports()
    const store = await (await import('balsa')).openStore({ dataDir: 'data' })
    const add = () => store.increment('n').then((n) => console.log('count', String(n)), async () => console.log((await store.stopped).code))
    await add()
    process.stdin.on('data', add).on('end', () => store.close())`,
  )
  const owner = start(['app.js'])
  await owner.prints(/count 1/)
  owner.child.kill('SIGSTOP')
  deleteClaims(join(directory, 'data'))
  const second = start(['app.js'])
  await second.prints(/count 2/)
  owner.child.stdin.write('\n')
  owner.child.kill('SIGCONT')
  await owner.prints(/^LOCKED/m)
  owner.child.stdin.end()
  await owner.exited
  second.child.kill('SIGKILL')
  await second.exited
  await start(['app.js']).prints(/count 3/)
})

test('of five processes that start at once, exactly one gets the directory', OPTIONS, async (context) => {
  const directory = newDirectory()
  const all = await Promise.all(Array.from({ length: 5 }, () => contend(context, directory)))
  assert.deepEqual(all.map(({ outcome }) => outcome.split(' ')[0] ?? '').sort(), ['LOCKED', 'LOCKED', 'LOCKED', 'LOCKED', 'held'])
})

for (const [name, first, second] of /** @type {const} */ ([
  ['only the owner has a shell', {}, { noShell: true }],
  ['only the second has a shell', { noShell: true }, {}],
  ['the volume has no sockets', { imitate: 'no-sockets' }, { imitate: 'no-sockets' }],
])) {
  test(`containers that share a volume exclude each other when ${name}`, CONTAINERS, async (context) => {
    const directory = newDirectory()
    const owner = await contend(context, directory, { ...first, container: true })
    assert.equal(owner.outcome, 'held')
    assert.match(
      (await contend(context, directory, { ...second, container: true })).outcome,
      /^LOCKED .* a process in another PID namespace .*waitForDataDirMs/,
    )
    await owner.kill()
    assert.equal((await contend(context, directory, { ...second, container: true })).outcome, 'held')
  })
}

test(
  'a container that cannot tell whether the owner is alive refuses the directory, and names the file to delete',
  CONTAINERS,
  async (context) => {
    const directory = newDirectory()
    await contend(context, directory, { imitate: 'no-sockets', noShell: true })
    const { outcome } = await contend(context, directory, { imitate: 'no-sockets', container: true })
    assert.match(outcome, new RegExp(`^LOCKED .*another container.*delete ${directory}/lock-`))
  },
)
