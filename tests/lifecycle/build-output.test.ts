import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { openStore, replicate } from 'balsa'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../packages/node/src/local-cluster.test-support.js'

it("refuses a data directory in Next.js's standalone output, but not in a copy of it", async () => {
  const root = await temporaryDirectory()
  onTestFinished(() => rm(root, { recursive: true, force: true }))
  mkdirSync(join(root, '.next/standalone'), { recursive: true })
  writeFileSync(join(root, '.next/BUILD_ID'), 'id')
  const dataDir = join(root, '.next/standalone/data')
  const refusal = { code: 'DATA_DIRECTORY', message: expect.stringContaining('the next build would delete it') }
  await expect(openStore({ dataDir })).rejects.toMatchObject(refusal)
  await expect(openStore({ dataDir, shared: true })).rejects.toMatchObject(refusal)
  await expect(replicate({ dataDir, initial: {}, commands: { nothing: () => undefined } })).rejects.toMatchObject(refusal)
  expect(existsSync(dataDir)).toBe(false)
  await using copy = await openStore({ dataDir: join(root, 'deployed/standalone/data') })
  expect(await copy.increment('n')).toBe(1)
})
