/** Our names in the npm registry are not ours, so no page, script or message may fetch them from there. */
import { expect, it } from 'vitest'
import { readRepository } from './source.js'

const FETCHES =
  /\b(?:npx|bunx|(?:npm|pnpm|yarn|bun|deno) (?:i|install|add|exec|dlx|update))(?: (?!--no-install)-\S*)* (?:npm:)?(?:@balsa\/|balsa(?:d|ctl)?(?![\w-]))/

it('nothing installs or runs a package by our names', () => {
  const found = readRepository().filter(({ path, text }) => FETCHES.test(text) && !path.endsWith('instructions.test.ts'))
  expect(
    found.map(({ path }) => path),
    'name the tarball, or pass --no-install',
  ).toEqual([])
})

it('tells the two kinds of command apart', () => {
  const unsafe = ['npx balsactl dev', 'npx -y balsad', 'npm i -g balsa@latest', 'pnpm add @balsa/raft']
  const safe = ['npx --no-install balsactl dev', 'npm install ./balsa-0.2.0.tgz']
  expect([...unsafe, ...safe].filter((command) => FETCHES.test(command))).toEqual(unsafe)
})
