// @ts-check
/** seeds.json says what to try first for each mutant: a profile and a seed, or its tests. It proves nothing about this build. */
import { readFileSync, writeFileSync } from 'node:fs'
import { catalogue } from './catalogue.mjs'

const FILE = new URL('seeds.json', import.meta.url)
const TESTS = 'tests'

/** @type {Record<string, string>} */
const hints = JSON.parse(readFileSync(FILE, 'utf8'))

export const hasHint = (/** @type {string} */ key) => key in hints
export const triesTestsFirst = (/** @type {string} */ key) => hints[key] === TESTS

/** @param {string} key */
export function seedOf(key) {
  const [profile = '', seed] = hints[key]?.split(' ') ?? []
  return seed === undefined ? null : { profile, seed: Number(seed) }
}

/** @param {readonly import('./runner.mjs').Result[]} results */
export function recordSeeds(results) {
  for (const { key, caught, profile, seed } of results) {
    if (caught === 'swarm') hints[key] = `${profile} ${seed}`
    else if (caught === 'test') hints[key] = TESTS
    else delete hints[key]
  }
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(catalogue.map(({ key }) => [key, hints[key]])), null, 2)}\n`)
}
