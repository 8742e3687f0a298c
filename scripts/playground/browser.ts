/** Drives the playground in the Chromium on PATH, for its test and its picture. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { chromium, type Page } from 'playwright-core'

export const chromiumPath = (process.env['PATH'] ?? '')
  .split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find((path) => existsSync(path))

/** Chromium flags that keep it offline. Playwright itself turns off background networking, component updates and sync. */
const FLAGS = [
  '--disable-gpu',
  '--disable-lcd-text',
  '--disable-quic',
  '--no-proxy-server',
  '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
]

export function launch() {
  if (chromiumPath === undefined) throw new Error('there is no chromium on PATH')
  return chromium.launch({ executablePath: chromiumPath, args: FLAGS })
}

/** Waits until the page is paused and shows the result of every command. */
export const idle = (page: Page) => page.locator('main[aria-busy=false]').waitFor()

export async function press(page: Page, ...keys: readonly string[]) {
  for (const key of keys) {
    await page.keyboard.press(key)
    await idle(page)
  }
}
