// @ts-check
/** Runs the examples that the README shows or links to. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { root } from '../../scripts/processes.mjs'

const directory = mkdtempSync(join(tmpdir(), 'balsa-examples-'))
cpSync(join(root, 'examples'), directory, { recursive: true })
symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'))

/** @type {Set<import('node:child_process').ChildProcess>} */
const running = new Set()
after(() => {
  for (const child of running) child.kill('SIGKILL')
  rmSync(directory, { recursive: true, force: true })
})

/** @param {readonly string[]} args */
function start(args) {
  const child = spawn(process.execPath, [...args], {
    cwd: directory,
    env: { ...process.env, BALSA_SECRET: 's'.repeat(32) },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  running.add(child)
  const state = { child, output: '' }
  child.stdout.on('data', (data) => (state.output += data))
  child.stderr.on('data', (data) => (state.output += data))
  const exited = /** @type {Promise<number | null>} */ (
    new Promise((resolve) => {
      child.once('exit', (code) => {
        running.delete(child)
        resolve(code)
      })
    })
  )
  return { ...state, read: () => state.output, exited }
}

test('the store example works on a new and on an existing data directory', async () => {
  for (let run = 0; run < 2; run++) {
    const { exited, read } = start(['store.mjs'])
    assert.equal(await exited, 0, read())
    assert.equal(read(), 'hello, world\ntrue false\n')
  }
})

test('the state machine example works as three processes, and survives a malformed command and restarts of all', async () => {
  for (let run = 0; run < 3; run++) {
    const members = ['a', 'b', 'c'].map((id) => start(['own-machine.mjs', id, ...(id === 'c' && run === 1 ? ['{'] : [])]))
    // Each prints one line when its command is applied.
    await waitFor(
      () => members.every(({ read }) => read().includes('\n')),
      () => members.map(({ read }) => read()).join(''),
    )
    const output = members.map(({ read }) => read()).join('')
    assert.match(output, /leader on/)
    if (run === 1) assert.match(output, /^c malformed /m)
    // After the restart, every member reads what the first run wrote.
    if (run === 1) assert.equal(output.match(/ on$/gm)?.length, 3, output)
    for (const { child } of members) child.kill('SIGINT')
    for (const { exited } of members) assert.equal(await exited, 0)
  }
})

/** @param {() => boolean} condition @param {() => string} state */
async function waitFor(condition, state) {
  const deadline = performance.now() + 30_000
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`timed out: ${state()}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}
