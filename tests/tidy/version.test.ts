/** The release version is the same in the code, the changelog and the docs. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { LATEST_VERSION, OLDEST_SERVED_VERSION } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { copiedVersions, VERSION } from '../../scripts/version.ts'
import { clusterVersionOf, commitOf, RELEASES } from '../release/released-build.mjs'
import { repositoryRoot } from './source.js'

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')

it.each(copiedVersions())('$path names the version of package.json, as `npm run fix` writes it', ({ versions }) => {
  expect(versions).toEqual([VERSION])
})

it('the changelog has this version first, and then each release that tests/release builds', () => {
  const headings = [...read('CHANGELOG.md').matchAll(/^## (\S+)/gm)].map(([, version]) => version)
  expect(headings).toEqual([VERSION, ...RELEASES.toReversed()])
})

it.each(RELEASES)('the changelog names the commit of %s', (release) => {
  expect(read('CHANGELOG.md')).toMatch(new RegExp(`^## ${release} \\([\\d-]+, commit ${commitOf(release)}\\)$`, 'm'))
})

it('docs/upgrading.md lists each served cluster version with the release that introduced it', () => {
  const rows = [...read('docs/upgrading.md').matchAll(/^\| (\d+) \| (\d+\.\d+\.\d+) \|/gm)].map(([, version, release]) => [
    version,
    release,
  ])
  const firstRelease = (version: number) => RELEASES.find((release) => clusterVersionOf(release) === version) ?? VERSION
  const served = Array.from({ length: LATEST_VERSION - OLDEST_SERVED_VERSION + 1 }, (_, at) => OLDEST_SERVED_VERSION + at)
  expect(rows).toEqual(served.map((version) => [String(version), firstRelease(version)]))
})
