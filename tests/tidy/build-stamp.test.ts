import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { buildIfChanged } from '../../scripts/build-stamp.ts'

let root: string
const write = (path: string, text: string): void => writeFileSync(join(root, path), text)

/** Returns whether the build ran. */
async function builds(succeeds = (): boolean => true): Promise<boolean> {
  let hasRun = false
  await buildIfChanged(root, async () => {
    hasRun = true
    write('packages/a/dist/a.js', 'built')
    return succeeds()
  })
  return hasRun
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'balsa-stamp-'))
  for (const folder of ['packages/a/src', 'packages/a/dist', 'scripts', 'tests/mutants/catalogue'])
    mkdirSync(join(root, folder), { recursive: true })
})
afterEach(() => rmSync(root, { recursive: true }))

it.each(['packages/a/src/a.ts', 'packages/a/dist/a.js', 'scripts/bundle.ts', 'tsconfig.json'])(
  'builds again once %s changes',
  async (path) => {
    expect([await builds(), await builds()]).toEqual([true, false])
    write(path, 'changed')
    expect([await builds(), await builds()]).toEqual([true, false])
  },
)

it('builds again after a failure, and after an edit during the build', async () => {
  await builds(() => false)
  expect(await builds(() => (write('packages/a/src/a.ts', 'edited'), true))).toBe(true)
  expect([await builds(), await builds()]).toEqual([true, false])
})
