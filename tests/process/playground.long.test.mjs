/** Tests the built playground in Chromium, both served by `balsactl playground` and opened from a file. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { gzipSync } from 'node:zlib'
import { idle, press } from '../../scripts/playground/browser.ts'
import { rangeOf } from '../../scripts/playground/references.ts'
import { root, run } from '../../scripts/processes.mjs'
import { click, playgroundTests, playToEnd, stateOf } from '../support/playground.mjs'

const COMMAND = [join(root, 'packages/balsa/bin/balsactl.js'), 'playground']
const playground = (...flags) => run([process.execPath, ...COMMAND, ...flags])
const folder = mkdtempSync(join(tmpdir(), 'balsa-playground-'))
const server = spawn(process.execPath, [...COMMAND, '--port=0', '-o', 'json'], { stdio: ['ignore', 'pipe', 'inherit'] })
const exited = once(server, 'exit')
const { url } = JSON.parse(String(await once(server.stdout, 'data')))
const browserTest = await playgroundTests(url)

after(async () => {
  server.kill('SIGINT')
  rmSync(folder, { recursive: true })
  assert.deepEqual(await exited, [0, null])
})

async function closeDialog(page) {
  await page.keyboard.press('Escape')
  await page.locator('dialog').waitFor({ state: 'detached' })
}

test('the command serves one page of at most 500 KB gzipped, and nothing else', async () => {
  const response = await fetch(url)
  assert.equal(response.headers.get('content-type'), 'text/html; charset=utf-8')
  assert.ok(gzipSync(await response.arrayBuffer()).length <= 500_000)
  assert.equal((await fetch(`${url}balsactl.js`)).status, 404)
  assert.equal((await fetch(url, { method: 'POST' })).status, 405)
})

test('the command refuses a bad port and a port in use, and does not overwrite a file', async () => {
  const file = join(folder, 'notes.txt')
  writeFileSync(file, 'notes')
  for (const [flag, reason] of [
    ['--port=65536', /from 0 to 65535/],
    [`--port=${new URL(url).port}`, /in use/],
    [`--save=${file}`, /already exists/],
  ]) {
    const { exitCode, output } = await playground(flag)
    assert.match(output, reason)
    assert.equal(exitCode, 2)
  }
  assert.equal(readFileSync(file, 'utf8'), 'notes')
})

test('the build refuses a link to code that is gone', () => {
  const text = '\n/** Comment. */\nexport function lead() {\n  follow()\n}\n'
  assert.deepEqual(rangeOf({ kind: 'code', file: 'a.ts', name: 'lead' }, text), [2, 5])
  assert.throws(() => rangeOf({ kind: 'code', file: 'a.ts', name: 'follow' }, text), /a.ts has "follow" 0 times/)
})

for (const [name, outcome] of [
  ['Split vote', /leads term [3-9]/],
  ['Partition', /get y returns "2"/],
  ['Log backup', /m1 discards entries/],
  ['Figure 8', /m3 discards entry/],
  ['Snapshot', /m5 begins to replace its log and state with the snapshot/],
  ['Retry', /get x returns "12"/],
]) {
  browserTest(`${name}: plays, rewinds, reloads, and shows its code and test`, async (open) => {
    const page = await open()
    await click(page, name, 'nav')
    const start = await stateOf(page)
    await playToEnd(page)
    assert.match(await page.textContent('.events'), outcome)
    assert.match(await page.innerText('.checker ul'), /No violation/)
    const end = await stateOf(page)
    const shared = await page.evaluate('location.href')
    await page.goto('about:blank')
    await page.goto(shared)
    await idle(page)
    assert.deepEqual(await stateOf(page), end)
    await click(page, 'Rewind')
    assert.deepEqual(await stateOf(page), start)
    await page.getByRole('slider').focus()
    await press(page, 'End')
    assert.deepEqual(await stateOf(page), end)
    const symbol = await page.locator('.references code').first().innerText()
    for (const [link, expected] of [
      [symbol, `${symbol}(`],
      ['Test', 'expect('],
    ]) {
      await click(page, link)
      const marked = (await page.locator('mark').allTextContents()).join('')
      assert.ok(marked.includes(expected), marked)
      assert.ok(readFileSync(join(root, await page.innerText('dialog h2')), 'utf8').includes(marked))
      await closeDialog(page)
    }
  })
}

for (const [rule, finding] of [
  ["Commit an old term's entry", /lost-write.*m1 committed put x = "2".*durable-commit.*by counting/s],
  ['Commit without a majority', /linearizability.*get x returned "1".*lost-write/s],
  ['Read without a majority', /linearizability.*get y returned "1"/],
  ['Execute a retried write again', /linearizability.*get x returned "122"/],
]) {
  browserTest(`the checker catches a broken rule: ${rule}`, async (open) => {
    const page = await open()
    await page.getByLabel('Break a rule').selectOption(rule)
    await idle(page)
    await playToEnd(page)
    assert.match(await page.innerText('.checker ul'), finding)
    const state = await stateOf(page)
    assert.deepEqual(await stateOf(await open(await page.evaluate('location.href'))), state)
  })
}

browserTest("a shared link reproduces the user's actions in a saved copy of the page", async (open) => {
  const page = await open('#scenario=retry')
  await page.getByLabel('Value').fill('<img src=x>&;,')
  await click(page, 'Put')
  await press(page, 'ArrowRight')
  await click(page, /m1→m2.*AppendEntries/)
  assert.match(await page.innerText('.opened'), /prevLogIndex.*x=<img src=x>&;,/s)
  for (const name of ['Drop message', 'Cut off m5', 'Add member']) await click(page, name)
  await press(page, '4', 'c', 'ArrowRight', 'ArrowRight')
  const state = await stateOf(page)
  assert.match(state.join(), /m4 crashes.*add m6.*cuts off m5.*drops the AppendEntries from m1 to m2/)
  await press(page, 'ArrowRight', 'ArrowLeft')
  assert.deepEqual(await stateOf(page), state)
  await click(page, 'Share')
  const { hash } = new URL(await page.getByLabel('Link').inputValue())
  const file = join(folder, 'raft.html')
  assert.equal((await playground('--save', file)).exitCode, 0)
  const copy = await open(pathToFileURL(file).href + hash)
  assert.deepEqual(await stateOf(copy), state)
  assert.equal(await copy.locator('img, [role=alert]').count(), 0)
})

browserTest('a bad link gets a message as text, and the page still works', async (open) => {
  for (const [fragment, reason] of [
    ['#scenario=free&do=1,%3Cimg%20src=x%3E', /There is no action "<img src=x>"/],
    [`#${'x'.repeat(100_000)}`, /longer than 50000 characters/],
    ['#scenario=free&at=900&do=800,crash,9', /not possible for m9/],
  ]) {
    const page = await open(fragment)
    assert.match(await page.getByRole('alert').innerText(), reason)
    assert.equal(await page.locator('img').count(), 0)
    await press(page, 'n')
    assert.match(await page.innerText('.guide'), /Part 2 of/)
  }
})

browserTest('the page fits a phone, and has a dark theme', async (open) => {
  const page = await open('#scenario=log-backup&at=2000')
  await page.setViewportSize({ width: 375, height: 700 })
  assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 375)
  const background = () => page.evaluate('getComputedStyle(document.body).backgroundColor')
  const light = await background()
  await page.emulateMedia({ colorScheme: 'dark' })
  assert.notEqual(await background(), light)
  await click(page, 'Theme')
  assert.equal(await background(), light)
})
