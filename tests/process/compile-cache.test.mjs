// @ts-check
/** `balsactl` and `balsad` keep Node's compile cache in a private folder, and run without one. The cache needs Node.js 22.8. */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { succeed } from '../compat/checks.mjs'
import { preferCondaForge } from '../compat/programs.mjs'
import { BALSACTL, BALSAD } from '../support/local-cluster.mjs'

const scratch = mkdtempSync(join(tmpdir(), 'balsa-compile-cache-test-'))
before(() => preferCondaForge('node', 'nodejs=24', 'node-24'))
after(() => rmSync(scratch, { recursive: true, force: true }))

const newFolder = () => mkdtempSync(join(scratch, 'tmp-'))
const cacheIn = (/** @type {string} */ folder) => join(folder, `balsa-compile-cache-${process.geteuid?.()}`)
const filesIn = (/** @type {string} */ folder) =>
  readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())

/** Runs a program with `folder` as its temporary folder. @param {string} folder @param {string[]} [variables] */
async function start(folder, variables = [], program = BALSACTL) {
  const env = ['env', '-u', 'NODE_COMPILE_CACHE', '-u', 'NODE_DISABLE_COMPILE_CACHE', `TMPDIR=${folder}`, ...variables]
  assert.match(await succeed([...env, 'node', program, '--version']), /\d+\.\d+\.\d+/)
}

for (const [name, program] of Object.entries({ balsactl: BALSACTL, balsad: BALSAD })) {
  test(`${name} writes the cache to a private folder`, async () => {
    const folder = newFolder()
    await start(folder, [], program)
    assert.equal(statSync(cacheIn(folder)).mode & 0o777, 0o700)
    assert.notEqual(filesIn(cacheIn(folder)).length, 0)
    assert.equal(readdirSync(folder).length, 1)
  })
}

test('a folder that is open to others is not used', async () => {
  for (const mode of [0o770, 0o707]) {
    const folder = newFolder()
    mkdirSync(cacheIn(folder))
    chmodSync(cacheIn(folder), mode)
    await start(folder)
    assert.deepEqual(filesIn(folder), [])
  }
})

test('a symbolic link is not used, even to a private folder', async () => {
  const [folder, target] = [newFolder(), newFolder()]
  symlinkSync(target, cacheIn(folder))
  await start(folder)
  assert.deepEqual(readdirSync(target), [])
})

test('NODE_DISABLE_COMPILE_CACHE turns the cache off', async () => {
  const folder = newFolder()
  await start(folder, ['NODE_DISABLE_COMPILE_CACHE=1'])
  assert.deepEqual(readdirSync(folder), [])
})

test('a program starts although its temporary folder is missing or cannot be written', async () => {
  await start(join(newFolder(), 'missing'))
  // Use a file, because permissions do not stop root.
  const file = join(newFolder(), 'file')
  writeFileSync(file, '')
  await start(file)
})
