/** This project does not own its package names in the npm registry, so no page, script or message may fetch them from there. */
import { expect, it } from 'vitest'
import { readRepository } from './source.js'

const FETCHES =
  /\b(?:npx|bunx|(?:npm|pnpm|yarn|bun|deno) (?:i|install|add|exec|dlx|update))(?: (?!--no-install)-\S*)* (?:npm:)?(?:@balsa\/|balsa(?:d|ctl)?(?![\w-]))/

it('no command fetches a Balsa package name from the registry', () => {
  const found = readRepository().filter(({ path, text }) => FETCHES.test(text) && !path.endsWith('instructions.test.ts'))
  expect(
    found.map(({ path }) => path),
    'name the tarball, or pass --no-install',
  ).toEqual([])
})

it('distinguishes registry fetches from local installs', () => {
  const unsafe = ['npx balsactl dev', 'npx -y balsad', 'npm i -g balsa@latest', 'pnpm add @balsa/raft']
  const safe = ['npx --no-install balsactl dev', 'npm install ./balsa-0.2.0.tgz']
  expect([...unsafe, ...safe].filter((command) => FETCHES.test(command))).toEqual(unsafe)
})
