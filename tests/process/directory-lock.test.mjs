// @ts-check
/** Tests the directory lock between real processes. tests/release/directory-lock.test.mjs adds the earlier releases. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, lstatSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { contend, newDirectory, skip } from './lock-holder.mjs'

const OPTIONS = { timeout: 120_000, skip }
const hasNamespaces = spawnSync('unshare', ['--net', '--pid', '--mount-proc', '--fork', 'true']).status === 0
const CONTAINERS = { ...OPTIONS, skip: skip || (hasNamespaces ? false : 'needs unshare and root') }

/** @type {Record<string, import('./lock-holder.mjs').Surroundings>} */
const ENVIRONMENTS = {
  Linux: { imitate: 'short-queue' },
  'Linux without a shell': { imitate: 'short-queue', noShell: true },
  'Linux without sockets': { imitate: 'no-sockets' },
  'Linux without sockets or a shell': { imitate: 'no-sockets', noShell: true },
  macOS: { imitate: 'darwin short-queue' },
  'macOS without a shell': { imitate: 'darwin short-queue', noShell: true },
}

for (const [name, environment] of Object.entries(ENVIRONMENTS)) {
  test(`${name}: a paused owner keeps the directory, and a killed one frees it`, OPTIONS, async (context) => {
    const directory = newDirectory()
    const owner = await contend(context, directory, environment)
    assert.equal(owner.outcome, 'held')
    owner.child.kill('SIGSTOP')
    assert.match((await contend(context, directory, environment)).outcome, new RegExp(`^LOCKED .* by process ${owner.child.pid} `))
    await owner.kill()
    const next = await contend(context, directory, environment)
    assert.equal(next.outcome, 'held')
    await next.exit()
    assert.deepEqual(readdirSync(directory), [])
  })
}

for (const imitate of ['', 'darwin']) {
  const system = imitate === '' ? 'Linux' : 'macOS'
  test(`${system}: the owner keeps the directory locked when a clean-up job deletes the lock files`, OPTIONS, async (context) => {
    const directory = newDirectory()
    await contend(context, directory, { imitate })
    for (const name of readdirSync(directory)) rmSync(join(directory, name))
    assert.match((await contend(context, directory, { imitate })).outcome, /^LOCKED /)
  })
}

test('the directory of a killed owner holds only regular files, and can be copied', OPTIONS, async (context) => {
  const [directory, copy] = [newDirectory(), newDirectory()]
  writeFileSync(join(directory, 'identity'), '')
  await (await contend(context, directory)).kill()
  while (readdirSync(directory).length > 1) await sleep(5, null, { signal: context.signal })
  cpSync(directory, copy, { recursive: true })
  assert.ok(lstatSync(join(copy, 'identity')).isFile())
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
    assert.match((await contend(context, directory, { ...second, container: true })).outcome, /^LOCKED /)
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
