/** Runs tests of the playground in one Chromium, each in a context of its own. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { chromiumPath, idle, launch } from '../../scripts/playground/browser.ts'

/**
 * Returns a function that defines a browser test. Its body gets a function that opens an address, relative to `url`, in a new tab. Any
 * page error or resource request fails the test.
 */
export async function playgroundTests(url) {
  const browser = chromiumPath === undefined ? null : await launch()
  after(() => browser?.close())
  return (name, body) =>
    void test(name, { skip: browser === null && 'needs chromium' }, async (t) => {
      const context = await browser.newContext({ viewport: { width: 1280, height: 800 } })
      t.after(() => context.close())
      context.setDefaultTimeout(120_000)
      const pageErrors = []
      context.on('weberror', (error) => pageErrors.push(error.error().stack))
      context.on('console', (message) => message.type() === 'error' && pageErrors.push(message.text()))
      context.on(
        'request',
        (request) => request.isNavigationRequest() || /^(blob|data):/.test(request.url()) || pageErrors.push(request.url()),
      )
      await body(async (address = '') => {
        const page = await context.newPage()
        await page.goto(new URL(address, url).href)
        await idle(page)
        return page
      })
      assert.deepEqual(pageErrors, [])
    })
}

export async function click(page, name, within = 'body') {
  await page.locator(within).getByRole('button', { name, exact: true }).first().click()
  await idle(page)
}

/** Plays the remaining parts of the scenario. Playback pauses by itself after each. */
export async function playToEnd(page) {
  await page.getByLabel('Speed').selectOption('Real time')
  while (/^(Start|Continue)$/.test(await page.innerText('.next'))) await click(page, /^(Start|Continue)$/)
  assert.match(await page.innerText('.next'), /^Next: /)
}

export const stateOf = (page) => page.locator('.story, .diagram, .logs, .list, .checker ul, .clock').allTextContents()
