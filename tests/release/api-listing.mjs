// @ts-check
/**
 * Reads and extends api.txt, which lists what the releases have promised. `node tests/release/api-listing.mjs VERSION` records this build
 * as that release. The first line names the recorded releases. Every other line has a name, and for each release the facts that it added:
 *
 *     balsactl get | 0.1.0 --prefix --limit | 0.3.0 --reverse
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { root } from '../../scripts/processes.mjs'
import { publicApi } from './public-api.mjs'

const FILE = new URL('api.txt', import.meta.url)

/** @typedef {{ release: string, facts: string[] }} Addition */

export function readListing() {
  const [releases = '', ...lines] = readFileSync(FILE, 'utf8').trimEnd().split('\n')
  /** @type {Map<string, Addition[]>} */
  const names = new Map()
  for (const line of lines) {
    const [name = '', ...parts] = line.split(' | ')
    const additions = parts.map((part) => part.split(' ')).map(([release = '', ...facts]) => ({ release, facts }))
    names.set(name, additions)
  }
  return { releases: releases.split(' '), names }
}

/** @param {string} release */
async function record(release) {
  const { releases, names } = readListing()
  for (const [name, all] of await publicApi(root)) {
    const additions = names.get(name) ?? []
    const facts = all.filter((fact) => !additions.some((earlier) => earlier.facts.includes(fact)))
    if (additions.length === 0 || facts.length > 0) names.set(name, [...additions, { release, facts }])
  }
  const lines = [...names].map(([name, additions]) =>
    [name, ...additions.map((each) => [each.release, ...each.facts].join(' '))].join(' | '),
  )
  writeFileSync(FILE, `${[[...new Set([...releases, release])].join(' '), ...lines].join('\n')}\n`)
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const [release = ''] = process.argv.slice(2)
  if (!/^\d+\.\d+\.\d+$/.test(release)) throw new Error('Name the release, as in: node tests/release/api-listing.mjs 0.9.0')
  await record(release)
}
