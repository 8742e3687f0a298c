/** Tests in Chromium that the playground's controls stay where they are, and that it explains what it shows. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Page } from 'playwright-core'
import { press } from '../../scripts/playground/browser.ts'
import { root } from '../../scripts/processes.mjs'
import { click, playgroundTests } from '../support/playground.mjs'

type Open = (address: string) => Promise<Page>

const browserTest = await playgroundTests(pathToFileURL(join(root, 'packages/balsa/dist/bundle/playground.html')))

const free = (atMs: number, ...actions: string[]) => `#scenario=free&at=${atMs}&do=${actions.join(';')}`
const roleOfLast = (page: Page) => page.locator('.member .role').last().textContent()

browserTest('Add member stays under the pointer, at every width', async (open: Open) => {
  for (const width of [1280, 1000, 390]) {
    const page = await open('#scenario=free&at=1000')
    await page.setViewportSize({ width, height: 800 })
    const add = page.getByRole('button', { name: 'Add member' })
    await add.click({ trial: true })
    const before = await add.boundingBox()
    await click(page, 'Add member')
    assert.equal(await page.locator('.member').count(), 6)
    assert.deepEqual(await add.boundingBox(), before, `at ${width} pixels`)
  }
})

browserTest('shortcuts act on the run while a list has the focus, and leave the list alone', async (open: Open) => {
  const page = await open('#scenario=free&at=1000')
  for (const name of ['Break a rule', 'Speed', 'Client']) {
    const list = page.getByRole('combobox', { name, exact: true })
    const [chosen, clock] = [await list.inputValue(), await page.innerText('.clock')]
    await list.focus()
    await press(page, 'n', 'r', '1', '3', 'c', 'ArrowRight')
    assert.equal(await list.inputValue(), chosen, name)
    assert.notEqual(await page.innerText('.clock'), clock, name)
  }
  assert.match((await page.textContent('.events')) ?? '', /m3 crashes/)
  await press(page, 'ArrowDown')
  assert.equal(await page.getByRole('combobox', { name: 'Client', exact: true }).inputValue(), 'B')
})

browserTest('a member that could not be added says so, and Add member tries again', async (open: Open) => {
  const leader = (await (await open('#scenario=free&at=1000')).textContent('.member.leader .name'))?.slice(1)
  const cutOff = [`1000,partition,${leader}`, '1000,add']
  assert.equal(await roleOfLast(await open(free(1100, ...cutOff))), 'joining')
  for (const actions of [cutOff, [...cutOff, `1001,power,${leader}`]]) {
    const page = await open(free(4500, ...actions))
    assert.equal(await roleOfLast(page), 'not added')
    assert.match(await page.innerText('.cluster'), /Adding m6 has failed\. Add member tries it again\./)
  }
  const retried = await open(free(6000, ...cutOff, '4500,add'))
  assert.equal(await retried.locator('.member').count(), 6)
  assert.equal(await roleOfLast(retried), 'follower')
})

browserTest("the first scenario shows only Raft's messages, and Help explains each kind in the legend", async (open: Open) => {
  const page = await open('#scenario=split-vote')
  const names = new Set<string>()
  for (let steps = 0; steps < 25; steps++) {
    for (const name of await page.locator('.messages button span').allTextContents()) names.add(name)
    await press(page, 'ArrowRight')
  }
  assert.ok(names.has('RequestVote'))
  assert.doesNotMatch([...names].join(), /Call/)
  const kinds = (await page.locator('.cluster .legend li').allTextContents()).map((text) => /[a-z]+$/.exec(text)?.[0])
  await click(page, 'Help')
  const explained = await page.locator('dialog dt').allTextContents()
  assert.deepEqual(
    kinds.filter((kind) => kind !== 'reply' && !explained.includes(kind ?? '')),
    [],
  )
  assert.ok(explained.includes('not added'))
})
