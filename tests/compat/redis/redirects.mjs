/** Drives Chromium through login, a flash message and logout. Each redirect leads to the next instance. */
import assert from 'node:assert/strict'
import { Browser } from '../browser.mjs'

export const PAGES = 200

/** Each action of application.mjs, and the page that must follow it. */
const stepsOf = (user) => [
  ['login', `${user}: no news`],
  ['flash', `${user}: saved`],
  ['nothing', `${user}: no news`],
  ['logout', 'nobody: no news'],
]

export async function showsNoWrongPage(ports) {
  const browser = await Browser.start()
  const steps = Array.from({ length: PAGES / 4 }, (_, round) => stepsOf(`user${round}`).map((step) => [round, ...step])).flat()
  const wrong = []
  try {
    for (const [at, [round, action, expected]] of steps.entries()) {
      const [port, next] = [2 * at, 2 * at + 1].map((sent) => ports[sent % ports.length])
      await browser.open(`http://127.0.0.1:${port}/do/${action}?round=${round}&next=${next}`)
      const shown = await browser.evaluate('document.body.textContent')
      if (shown !== expected) wrong.push({ action, expected, shown })
    }
  } finally {
    await browser.close()
  }
  assert.equal(wrong.length, 0, `${wrong.length} wrong pages, first ${JSON.stringify(wrong[0])}`)
}
