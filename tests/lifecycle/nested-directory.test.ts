/** A `dataDir` that has moved into or out of a subdirectory. */
import { openStore } from 'balsa'
import { expect, it } from 'vitest'
import { nodeSite } from './sites.js'

async function warningsOf(dataDir: string) {
  const warnings: string[] = []
  const ignore = () => undefined
  const logger = { debug: ignore, info: ignore, warn: (_: object, message: string) => void warnings.push(message), error: ignore }
  await (await openStore({ dataDir, logger })).close()
  return warnings.filter((message) => message.includes('does not have the data'))
}

it.each([
  ['data', 'data/w0'],
  ['data', 'data/workers/0'],
  ['data/w0', 'data'],
])('with data in %s, the first opening of %s warns', async (old, moved) => {
  const { path } = await nodeSite('openStore')
  expect(await warningsOf(path(old))).toEqual([])
  expect(await warningsOf(path(moved))).toEqual([expect.stringContaining(`${path(old)}. To keep that data`)])
  for (const name of [moved, old, 'sibling']) expect(await warningsOf(path(name))).toEqual([])
})
