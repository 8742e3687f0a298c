/** Generated code is current. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { consoleFile, generatedFolder, protoFolder, readFolder } from '../../scripts/codegen.mjs'
import { consoleParts } from '../../scripts/codegen/console.mjs'
import { generate } from '../../scripts/codegen/generate.mjs'
import { repositoryRoot } from './source.js'

it(`${generatedFolder} is what \`npm run codegen\` writes`, () => {
  const expected = generate(readFolder(protoFolder, '.proto'), protoFolder)
  const present = readFolder(generatedFolder, '.ts')
  expect([...present.keys()]).toEqual([...expected.keys()])
  for (const [path, text] of expected) expect(present.get(path) === text, `${path} differs`).toBe(true)
})

it(`${consoleFile} is what \`npm run codegen\` writes`, async () => {
  const present = readFileSync(join(repositoryRoot, consoleFile), 'utf8')
  expect(present === (await consoleParts()), 'it differs').toBe(true)
})
