import { mkdirSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { stateSaverIn } from './backups.js'

async function* state() {
  yield new Uint8Array(100)
}

it('retries saving a diverged state until it succeeds or the member stops, and can save the same state twice', async () => {
  const parent = await temporaryDirectory()
  onTestFinished(() => rm(parent, { recursive: true, force: true }))
  const directory = join(parent, 'missing')
  const logger = { info: () => undefined, error: () => mkdirSync(directory, { recursive: true }) }
  await expect(stateSaverIn(directory, logger, () => true)(state, 1, 'ab')).rejects.toThrow('cannot write')
  for (const isStopping of [false, true]) await stateSaverIn(directory, logger, () => isStopping)(state, 1, 'ab')
  expect(await readdir(directory)).toEqual(['diverged-ab.backup'])
})
