/** Tests `balsactl jobs`, the job metrics and the console's jobs page in Chromium, against a store in this process. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { openStore } from 'balsa'
import { BALSACTL, until } from '../support/local-cluster.mjs'
import { chromiumPath, launch } from '../../scripts/playground/browser.ts'
import { HOST, pickPort } from '../support/ports.mjs'
import { execute } from '../compat/checks.mjs'

const MARKUP = '<img src=x onerror=alert(1)>'
const dataDir = mkdtempSync(join(tmpdir(), 'balsa-jobs-'))
const endpoint = `${HOST}:${await pickPort()}`
const store = await openStore({ dataDir, clientAddress: endpoint })
after(async () => {
  await store.close()
  rmSync(dataDir, { recursive: true })
})

/** Makes a queue with one dead, one running and one delayed job. A retried job succeeds. */
async function fill(within) {
  const queue = within.queue('mail', { attempts: 1 })
  const seen = { failed: false, retried: false, aborted: false }
  const handler = ({ data, signal }) => {
    if (data.to === 'slow')
      return new Promise((_, reject) => signal.addEventListener('abort', () => ((seen.aborted = true), reject(new Error('aborted')))))
    seen.retried = seen.failed
    seen.failed = true
    if (!seen.retried) throw new Error(`550 no such user ${MARKUP}\u001b[2J`)
  }
  const worker = queue.work(handler, { concurrency: 2, onError: () => {} })
  const [dead, running, waiting] = await Promise.all([
    queue.add({ to: MARKUP }),
    queue.add({ to: 'slow' }, { group: 'ann' }),
    queue.add({ to: 'later' }, { delayMs: 3_600_000 }),
  ])
  const schedule = within.cron('report', '30 2 1 1 *', { timeZone: 'Europe/Berlin' }, () => {})
  const isReady = async () => {
    const counts = await queue.counts()
    return counts.dead === 1 && counts.running === 1 && (await within.get('_jobs/1/cron:report/schedule')) !== null
  }
  await until(isReady, { what: 'the jobs' })
  const close = () => Promise.all([worker.close({ graceMs: 0 }), schedule.close()])
  return { queue, seen, close, dead: dead.id, running: running.id, waiting: waiting.id }
}

test('balsactl and the metrics show jobs, and balsactl retries and cancels them', async () => {
  const { queue, seen, close, dead, running, waiting } = await fill(store)
  const jobs = (...args) => execute(process.execPath, [BALSACTL, '--endpoints', endpoint, 'jobs', ...args])
  const { out } = await jobs('-o', 'table')
  assert.match(out, /^cron:report +0 +0 +0 +1 +- +- +\d{4}-01-01T01:30:00Z +30 2 1 1 \* Europe\/Berlin$/m)
  assert.match(out, /^mail +1 +1 +1 +1 /m)
  const shown = (await jobs('show', 'mail', '-o', 'table')).out
  assert.match(shown, new RegExp(`^${running} +running .* ann +-\n${dead} +dead .* 550 no such user .*\n${waiting} +waiting `, 'm'))
  assert.ok(!shown.includes('\u001b'))
  const [letter] = JSON.parse((await jobs('show', 'mail', '--state', 'dead', '--etcd', '-o', 'json')).out)
  assert.deepEqual([letter.id, letter.data, letter.failures], [dead, { to: MARKUP }, 1])

  await store.queue('idle').add(1)
  const metrics = await (await fetch(`http://${endpoint}/metrics`)).text()
  const value = (series) =>
    Number(
      metrics
        .split('\n')
        .find((line) => line.startsWith(`${series} `))
        ?.slice(series.length),
    )
  assert.deepEqual(
    ['waiting', 'running', 'dead'].map((state) => value(`balsa_jobs{state="${state}"}`)),
    [2, 1, 1],
  )
  assert.ok(value('balsa_jobs_oldest_seconds') > 0)

  assert.deepEqual(await jobs('retry', 'mail', '--all'), { code: 0, out: 'retried 1 job\n', err: '' })
  const cancelled = await jobs('cancel', 'mail', running, waiting, 'nothing')
  assert.deepEqual(cancelled, { code: 3, out: 'cancelled 2 jobs\n', err: 'balsactl jobs cancel: no job nothing in mail\n' })
  assert.equal((await jobs('retry', 'mail')).code, 2)
  for (const [action, ...flags] of [['show'], ['retry', '--all']]) {
    const { code, err } = await jobs(action, 'mial', ...flags)
    assert.deepEqual([code, err], [3, `balsactl jobs ${action}: no queue mial has jobs or workers; see balsactl jobs list\n`])
    assert.equal((await jobs(action, 'cron:report', ...flags)).code, 0)
  }
  await until(() => seen.retried && seen.aborted, { what: 'the retry and the abort' })
  await close()
  assert.deepEqual(await queue.counts(), { waiting: 0, running: 0, dead: 0, workers: 0, oldestMs: 0 })
})

test('the console shows jobs, and retries and cancels them', { skip: chromiumPath === undefined && 'needs chromium' }, async (t) => {
  const { queue, seen, close, dead, running, waiting } = await fill(store.namespace('shop/'))
  const browser = await launch()
  t.after(() => browser.close())
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
  page.setDefaultTimeout(120_000)
  const pageErrors = []
  page.on('pageerror', (error) => pageErrors.push(error.stack))
  page.on('console', (message) => message.type() === 'error' && pageErrors.push(message.text()))
  const row = (table, text) => page.getByRole('table', { name: table, exact: true }).getByRole('row').filter({ hasText: text })

  await page.goto(`http://${endpoint}/console#jobs`)
  await page.getByLabel('Namespace').fill('shop/')
  await page.getByRole('button', { name: 'Open' }).click()
  await row('Queues', 'mail').filter({ hasText: 'in shop/1–111' }).getByRole('link').click()
  assert.match(await row('Schedules', 'report').innerText(), /30 2 1 1 \* Europe\/Berlin\s+never\s+\d{4}-/)
  await row('Jobs', dead).getByText('550 no such user').first().click()
  await row('Jobs', dead).getByText('Payload').click()
  assert.match(await row('Jobs', dead).innerText(), /jobs-console\.long\.test\.mjs[^]*\{"to":"<img src=x/)
  assert.equal(await page.locator('main img, .jobs button:visible').count(), 0)

  await page.getByLabel('Allow changes').check()
  await row('Jobs', dead).getByRole('button', { name: 'Retry' }).waitFor()
  if (process.env.BALSA_SCREENSHOT) await page.screenshot({ path: process.env.BALSA_SCREENSHOT })
  await page.setViewportSize({ width: 390, height: 800 })
  assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'))
  if (process.env.BALSA_SCREENSHOT)
    await page.screenshot({ path: process.env.BALSA_SCREENSHOT.replace('.png', '-phone.png'), fullPage: true })
  await row('Jobs', dead).getByRole('button', { name: 'Retry' }).click()
  await row('Jobs', dead).waitFor({ state: 'detached' })
  for (const id of [running, waiting]) {
    await row('Jobs', id).getByRole('button', { name: 'Cancel' }).click()
    await page.getByRole('button', { name: 'Delete the job' }).click()
    await row('Jobs', id).waitFor({ state: 'detached' })
  }
  await until(() => seen.retried && seen.aborted, { what: 'the retry and the abort' })
  await close()
  assert.deepEqual(await queue.counts(), { waiting: 0, running: 0, dead: 0, workers: 0, oldestMs: 0 })
  assert.deepEqual(pageErrors, [])
})
