// @ts-check
/** Drives the web console for its checks, using Playwright and the Chromium on PATH. */
import { chromium } from 'playwright-core'
import { until } from '../support/local-cluster.mjs'
import { execute } from './checks.mjs'

/** Only a hang should exceed this, even on an overloaded machine. */
const TIMEOUT_MS = 120_000

export class Browser {
  /** Exceptions, failed requests and policy violations of the page. @type {string[]} */
  complaints = []

  /** @param {import('playwright-core').Page} page */
  constructor(page) {
    this.page = page
    page.setDefaultTimeout(TIMEOUT_MS)
    page.on('pageerror', (error) => this.complaints.push(error.stack ?? error.message))
    page.on('console', (message) => message.type() === 'error' && this.complaints.push(`${message.text()} ${message.location().url}`))
  }

  static async start() {
    const { out } = await execute('sh', ['-c', 'command -v chromium'])
    const context = await (await chromium.launch({ executablePath: out.trim() })).newContext()
    return new Browser(await context.newPage())
  }

  /** @param {string} url */
  open(url) {
    return this.page.goto(url)
  }

  /** Runs statements in the page and returns the value of the last. @param {string} script @returns {Promise<unknown>} */
  evaluate(script) {
    return this.page.evaluate(script)
  }

  /** Waits until an expression is truthy. It polls, because the page's CSP blocks `waitForFunction`. @param {string} expression */
  until(expression) {
    return until(() => this.evaluate(expression).catch(() => false), { what: `${expression} in the page`, timeoutMs: TIMEOUT_MS })
  }

  /** Waits until a text is visible. @param {string} text */
  async reads(text) {
    await this.until(`document.body.innerText.includes(${JSON.stringify(text)})`).catch(async () => {
      throw new Error(`"${text}" did not appear in:\n${await this.page.innerText('body')}`)
    })
  }

  /** Clicks the visible button, link or label with this text. @param {string} name */
  click(name) {
    const { page } = this
    return page.getByText(name, { exact: true }).and(page.locator(':is(button, a, label):visible')).first().click()
  }

  /** Fills the visible field with this label. @param {string} label @param {string} text */
  type(label, text) {
    const { page } = this
    return page.getByLabel(label).and(page.locator(':is(input, textarea):visible')).first().fill(text)
  }

  /** @param {number} width @param {number} height @param {'light' | 'dark'} colorScheme */
  async setAppearance(width, height, colorScheme) {
    await this.page.setViewportSize({ width, height })
    await this.page.emulateMedia({ colorScheme })
  }

  async close() {
    await this.page.context().browser()?.close()
  }
}
