/** Writes docs/images/playground.png from the built page. Needs Chromium and pngquant. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { idle, launch, press } from './playground/browser.ts'
import { PAGE } from './playground/page.ts'
import { root } from './processes.mjs'

const browser = await launch()
try {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
  await page.goto(`${pathToFileURL(PAGE).href}#scenario=partition`)
  await idle(page)
  await press(page, 'n', 'n', 'ArrowRight', 'ArrowRight', 'ArrowRight')
  const picture = execFileSync('pngquant', ['--nofs', '--strip', '-'], { input: await page.screenshot() })
  writeFileSync(join(root, 'docs/images/playground.png'), picture)
} finally {
  await browser.close()
}
