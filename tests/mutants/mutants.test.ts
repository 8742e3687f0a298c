import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { catalogue, ENTRIES, entryOf, FIRST, patchedFiles } from './catalogue.mjs'
import { PROOFS } from './proofs.mjs'
import { seedOf } from './seeds.mjs'
import { document } from './table.mjs'

const sources = new URL('../../packages/sim/src/', import.meta.url)
const DEPLOY_RUN = ['deploy-run', 'timer-load'].map((name) => `../../replicate/src/simulation/${name}.ts`)
/** Matches a check's name in the simulator's source: an observer's name, or an argument of a call that reports a violation. */
const CHECK_NAME =
  /(?:\bname = |(?:violate|Violation|#commits|#require|#succeeds)\(\s*(?:[\w.#]+,\s*)?)'([a-z]+(?:-[a-z]+)+|linearizability)'/g

function implementedChecks(): string[] {
  const files = readdirSync(sources, { recursive: true, encoding: 'utf8' }).filter((file) =>
    /^(?!lab|test-cluster|checker)[^.]+\.ts$/.test(file),
  )
  const names = [...files, ...DEPLOY_RUN].flatMap((file) =>
    [...readFileSync(new URL(file, sources), 'utf8').matchAll(CHECK_NAME)].map(([, name = '']) => name),
  )
  return [...new Set(names)].sort()
}

describe('every check of the simulator', () => {
  it('every simulator check has a stated requirement, and a mutant that proves that it can fail', () => {
    expect(Object.keys(PROOFS).sort()).toEqual(implementedChecks())
  })

  it('every check has a seed that caught its mutant (record it with `npm run mutants -- --checks --stale`)', () => {
    const exists = (wanted: string): boolean => catalogue.some(({ key }) => key === wanted)
    expect(Object.entries(PROOFS).filter(([, key]) => !exists(key) || seedOf(key) === null)).toEqual([])
  })
})

describe('the mutants', () => {
  it('all fit the built code: each text to be replaced is there exactly once', () => {
    const mismatches = catalogue.flatMap((mutant) => {
      try {
        patchedFiles(mutant)
        return []
      } catch (error) {
        return [(error as Error).message]
      }
    })
    expect(mismatches).toEqual([])
  })

  it('every bug in the catalogue has a mutant, and at least a hundred bugs have a patch', () => {
    expect(new Set(catalogue.map(entryOf).filter((entry) => /^[A-H]/.test(entry))).size).toBe(ENTRIES)
    expect(new Set(catalogue.filter(({ patches }) => patches.length > 0).map(entryOf)).size).toBeGreaterThanOrEqual(100)
    expect(new Set(catalogue.map(({ key }) => key)).size).toBe(catalogue.length)
  })

  it('name only tests that exist, because a missing file would fail with and without the mutant', () => {
    const named = catalogue.flatMap(({ tests = [] }) => tests)
    expect(named.filter((path) => !existsSync(new URL(`../../${path}`, import.meta.url)))).toEqual([])
  })

  it('the table counts only the mutants that ran', () => {
    const result = { key: 'A1', caught: 'swarm', by: 'a-check', message: '', runs: 1, profile: 'default', seed: 1 } as const
    const table = document(new Map([['A1', result]]))
    expect(table).toMatch(/^Of \d+ mutants, 1 ran on this build. The simulator caught 1 and tests caught 0./)
    expect(table).toMatch(/^\| A2 .* not run on this build/m)
  })

  it('the table lists timeouts apart', () => {
    const result = { key: 'A1', caught: 'swarm', by: 'never-ends', message: '', runs: 1, profile: 'default', seed: 1 } as const
    const table = document(new Map([['A1', result]]))
    expect(table).toContain('The simulator caught 0 and tests caught 0. Only a timeout caught 1.')
    expect(table).toMatch(/## Caught only by a timeout\n\n.*\n.*\n\| A1 /)
  })

  it('every mutant without a patch gives a reason', () => {
    expect(catalogue.filter(({ patches, reason }) => patches.length === 0 && reason === undefined)).toEqual([])
    expect(FIRST.filter((entry) => !catalogue.some((mutant) => entryOf(mutant) === entry && mutant.patches.length > 0))).toEqual([])
  })
})
