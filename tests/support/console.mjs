// @ts-check
/** Runs tests of the web console in one Chromium, each in a context of its own. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { chromiumPath, launch } from '../../scripts/playground/browser.ts'
import { Browser } from '../compat/browser.mjs'

/** Returns a function that defines a test with a fresh tab. An exception in the page fails the test. */
export async function consoleTests() {
  const chromium = chromiumPath === undefined ? null : await launch()
  after(() => chromium?.close())
  /**
   * @param {string} name
   * @param {(tab: Browser) => Promise<void>} body
   * @param {import('playwright-core').BrowserContextOptions} [options]
   */
  return (name, body, options = {}) =>
    void test(name, { skip: chromium === null && 'needs chromium' }, async (t) => {
      assert.ok(chromium)
      const context = await chromium.newContext({ viewport: { width: 1280, height: 800 }, ...options })
      t.after(() => context.close())
      /** @type {Error[]} */
      const exceptions = []
      context.on('weberror', (error) => exceptions.push(error.error()))
      await body(new Browser(await context.newPage()))
      assert.deepEqual(exceptions, [])
    })
}

/** Waits until the editor holds this text. @param {Browser} tab @param {string} text */
export const editorHolds = (tab, text) => tab.until(`document.querySelector('textarea')?.value === ${JSON.stringify(text)}`)

/** Waits until a text has left the page. @param {Browser} tab @param {string} text */
export const lacks = (tab, text) => tab.until(`!document.body.innerText.includes(${JSON.stringify(text)})`)

/** Fails if the page is wider than a small phone. @param {Browser} tab */
export async function fitsPhones(tab) {
  for (const width of [320, 390, 1280]) {
    await tab.page.setViewportSize({ width, height: 800 })
    assert.equal(await tab.evaluate('document.documentElement.scrollWidth'), width)
  }
}
