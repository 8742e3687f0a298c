/** Tests in Chromium what the built playground tells its user, and that its controls act on what it shows. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { idle, press } from '../../scripts/playground/browser.ts'
import { root } from '../../scripts/processes.mjs'
import { click, playgroundTests, stateOf } from '../support/playground.mjs'

const browserTest = await playgroundTests(pathToFileURL(join(root, 'packages/balsa/dist/bundle/playground.html')))

const free = (atMs, ...actions) => `#scenario=free&at=${atMs}&do=${actions.join(';')}`
const eventsOf = (page) => page.textContent('.events')

/** Opens free play after its first election, and returns the leader's number too. */
async function elected(open) {
  const page = await open('#scenario=free&at=1000')
  return { page, leader: (await page.textContent('.member.leader .name')).slice(1) }
}

/** Goes to another run in the same tab, which is quicker than a new one. */
async function goTo(page, fragment) {
  const isOpened = page.evaluate(() => new Promise((resolve) => globalThis.addEventListener('hashchange', () => resolve())))
  await page.evaluate((hash) => (globalThis.location.hash = hash), fragment)
  await isOpened
  await idle(page)
}

async function skipToEnd(page) {
  while (/^(Start|Continue)$/.test(await page.innerText('.next'))) await press(page, 'n')
}

const onBothSides = (leader) => [`1000,partition,${leader}A`, '1000,put,A,x,min', '1000,put,B,x,maj']

browserTest('a call that wins after a partition shows its retries', async (open) => {
  const { page, leader } = await elected(open)
  await goTo(page, free(3000, ...onBothSides(leader), '2000,partition'))
  assert.match(await eventsOf(page), /Client A retries put x = "min" at m\d, because m\d/)
  assert.match(await eventsOf(page), /Client A: put x = "min" returns ok after \d+ retries\./)
  assert.match(await page.locator('.clients li', { hasText: 'min' }).innerText(), /\d+ retries/)
})

browserTest('a call can be given up, and the link replays that', async (open) => {
  const { page, leader } = await elected(open)
  await goTo(page, free(1900, ...onBothSides(leader)))
  await page.locator('.clients li', { hasText: 'min' }).getByRole('button', { name: 'Give up' }).click()
  await idle(page)
  await click(page, 'Heal')
  const actions = /&do=([^&]*)/.exec(await page.evaluate('location.hash'))[1]
  await goTo(page, free(4000, actions))
  assert.match(await page.locator('.clients li', { hasText: 'min' }).innerText(), /ABORTED.*given up before it could take effect/s)
  assert.deepEqual(await page.locator('td.keys').allInnerTexts(), Array(5).fill('x=maj'))
})

browserTest('Rewind undoes an action that was taken before the first step, and a step repeats it', async (open) => {
  const page = await open('#scenario=retry')
  const start = await stateOf(page)
  await click(page, 'Crash')
  const crashed = await stateOf(page)
  await click(page, 'Rewind')
  assert.deepEqual(await stateOf(page), start)
  await page.reload()
  await idle(page)
  assert.deepEqual(await stateOf(page), start)
  assert.equal(await page.getByRole('alert').count(), 0)
  await click(page, 'Step')
  assert.deepEqual(await stateOf(page), crashed)
})

browserTest('Space plays after a click, and presses a button that was reached with the keyboard', async (open) => {
  const page = await open('#scenario=free')
  const calls = page.locator('.clients li', { hasText: 'put x' })
  for (const clicked of [page.getByRole('button', { name: 'Put' }), page.getByText('Heartbeats'), page.locator('.member').last()]) {
    await clicked.click()
    await idle(page)
    await page.keyboard.press('Space')
    assert.equal(await page.locator('.playback [title=Pause]').count(), 1)
    await press(page, 'Space')
  }
  assert.equal(await calls.count(), 1)
  await page.getByLabel('Value').focus()
  await press(page, 'Tab', 'Space')
  assert.equal(await calls.count(), 2)
})

browserTest('C acts on the member that the controls show, after the chosen one was removed', async (open) => {
  const page = await open(free(4000, '1000,remove,1'))
  assert.match(await page.locator('.faults h3').first().innerText(), /^m2 /)
  await press(page, 'c')
  assert.match(await eventsOf(page), /m2 crashes/)
  assert.match(await page.locator('.member[aria-pressed=true]').getAttribute('aria-label'), /^m2, down/)
})

browserTest('clients reach a cluster whose first members were all replaced', async (open) => {
  const removals = [1, 2, 3, 4, 5].map((id) => `${1500 * (id + 1)},remove,${id}`)
  const page = await open(free(12_000, '1000,add', '2000,add', ...removals, '11000,put,A,x,1', '11500,get,B,x'))
  assert.deepEqual(await page.locator('.member .name').allTextContents(), ['m6', 'm7'])
  assert.match(await eventsOf(page), /Client B: get x returns "1"/)
})

browserTest('members with corrupt disks say so, and the advice is something that the page can do', async (open) => {
  const damage = ['1000,put,A,x,1', ...[1, 2, 3, 4, 5].map((id) => `2000,corrupt,${id}`)]
  const page = await open(free(13_000, ...damage))
  assert.deepEqual(await page.locator('.member .role').allTextContents(), Array(5).fill('repairing'))
  assert.doesNotMatch(await eventsOf(page), /balsactl/)
  assert.match(await page.innerText('.cluster'), /corrupt on m1, m2, m3, m4, m5.*start a new cluster/s)
  await click(page, 'Rewind')
  assert.doesNotMatch(await page.innerText('.cluster'), /corrupt/)
})

/** Returns the texts of the elements whose content does not fit them. */
const cutTexts = (page, selector) =>
  page.$$eval(selector, (all) =>
    all.filter((one) => one.scrollWidth > one.clientWidth || one.scrollHeight > one.clientHeight).map((one) => one.textContent),
  )

browserTest("the checker's reason is whole, and names the clients", async (open) => {
  const page = await open('#scenario=partition&rule=stale-read')
  await skipToEnd(page)
  await page.getByText('Why', { exact: true }).click()
  const reason = await page.innerText('.checker pre')
  assert.match(reason, /Client B: put y = "2".*Then y is "2".*Client A: get y, called at \d+ ms, returned "1"/s)
  assert.doesNotMatch(reason, /process/)
  assert.deepEqual(await cutTexts(page, '.checker pre'), [])
})

browserTest("log cells show their whole text, and on a phone they stay behind the members' names", async (open) => {
  const puts = ['x,hello', 'abcdefgh,0123456789abcdef', 'y,1', 'z,2'].map((pair, at) => `${1000 + 300 * at},put,A,${pair}`)
  const page = await open(free(3000, ...puts))
  for (const width of [1280, 390, 320]) {
    await page.setViewportSize({ width, height: 800 })
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width)
    assert.deepEqual(await cutTexts(page, '.logs tbody .entry, .faults button'), [])
    const isEverCovered = await page.$eval('.log-scroll', (scroller) => {
      scroller.scrollIntoView({ block: 'center' })
      const name = scroller.querySelector('tbody th')
      const offsets = Array.from({ length: 40 }, (_, at) => 5 * at)
      return offsets.some((offset) => {
        scroller.scrollLeft = offset
        const { right, top, height } = name.getBoundingClientRect()
        return globalThis.document.elementFromPoint(right - 5, top + height / 2) !== name
      })
    })
    assert.equal(isEverCovered, false)
  }
})

browserTest('the events tell of no warning or read that the user did not cause, and explain an error code', async (open) => {
  const page = await open('#scenario=free')
  assert.doesNotMatch(await eventsOf(page), /history|logs "/)
  for (const scenario of ['split-vote', 'figure-8']) {
    await goTo(page, `#scenario=${scenario}`)
    await skipToEnd(page)
    assert.doesNotMatch(await eventsOf(page), /\breads?\b/)
  }
  await goTo(page, '#scenario=partition&rule=no-majority')
  await skipToEnd(page)
  assert.match(await eventsOf(page), /CLUSTER_MISMATCH.*?: the cluster has lost a write that this client saw/)
})
