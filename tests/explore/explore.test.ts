/** Tests the search itself. `npm run explore` runs its scenarios. */
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { runScript } from '../../packages/raft/src/testing/core/golden-script.test-support.js'
import { mutantOf, patchedFiles } from '../mutants/catalogue.mjs'
import { loadSearch } from './bundle.mjs'
import { Histories } from './history.js'
import type { Transition } from './member-states.js'

const SEED = Number(process.env['BALSA_SEED'] ?? 1)
const { SCENARIOS, describeBounds, findDifference, search } = await loadSearch()

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const withPatches = (...patches: string[][]) => loadSearch(patchedFiles({ key: 'test', title: '', patches }))

function boundsOf(name: string) {
  const scenario = SCENARIOS.find((each) => each.name === name)
  if (scenario === undefined) throw new Error(`there is no scenario ${name}`)
  return scenario.bounds
}

async function violationOf(name: string, key: string) {
  const result = (await loadSearch(patchedFiles(mutantOf(key)))).search(boundsOf(name), Infinity)
  if (result.outcome !== 'violated') throw new Error(`${name} does not catch ${key}`)
  return result
}

describe('a search', () => {
  it('is unfinished if it needs more states than its budget', () => {
    const { outcome, states } = search(boundsOf('witness-pair'), Infinity)
    expect(outcome).toBe('holds')
    expect(search(boundsOf('witness-pair'), states - 1).outcome).toBe('unfinished')
  })

  it('finds a leader that overwrites its own entry', async () => {
    const mutant = await withPatches([
      'raft/core/leader',
      'const firstIndex = asIndex(state.log.lastIndex + 1);',
      'const firstIndex = asIndex(state.log.lastIndex + (state.log.lastTerm === state.term && state.commitIndex === 0 ? 0 : 1));',
    ])
    expect(mutant.search({ ...boundsOf('election'), terms: 1, proposals: 1 }, Infinity)).toMatchObject({ property: 'leader append-only' })
  })

  it('finds logs that do not match', async () => {
    const mutant = await loadSearch(patchedFiles(mutantOf('B5')))
    const bounds = { ...boundsOf('figure-8'), terms: 3, candidates: { 2: [3], 3: [2] } }
    expect(mutant.search(bounds, Infinity)).toMatchObject({ property: 'log matching' })
  })

  // With a mutant, an assertion of the core or another check always fails at an earlier step.
  it('finds two members that commit different entries', () => {
    const histories = new Histories(boundsOf('election'))
    const commit = (id: number, term: number) => {
      const summary = { id, term, isLeader: false, commitIndex: 1, log: [{ term, content: 'no-op' }] }
      return { action: { type: 'persist' }, next: { summary }, reads: [], makesHistory: true } as unknown as Transition
    }
    const history = histories.after(histories.empty, commit(1, 1))
    expect(histories.after(history, commit(2, 1))).toBe(history)
    expect(() => histories.after(history, commit(2, 2))).toThrow('state machine safety')
  })
})

describe('the trace of a violation', () => {
  it('is short, and shows the violation', async () => {
    const { script } = await violationOf('read-index', 'E1')
    expect(script).toMatch(/^# Violates linearizable reads/)
    expect(script).toMatch(/(\d) commits up to 2\n> read (?!\1)\d\n.*\n.*may run at 1\n$/)
    expect(script.match(/^> /gm)?.length).toBeLessThanOrEqual(12)
  })

  it.each([
    ['snapshot-crash', 'F2b', /3->1 installSnapshotResponse t1 snapshot 2 installed/],
    ['lost-log', 'F5d', /stops: CORRUPT/],
    ['durable-vote', 'A2', /requestVoteResponse t1 granted/],
  ])('of %s with %s is a golden script, whose last step differs on the real core', async (name, key, wrong) => {
    const { script } = await violationOf(name, key)
    const lastStepOf = (text: string) => text.slice(text.lastIndexOf('\n> '))
    expect(lastStepOf(script)).toMatch(wrong)
    if (key === 'F5d') expect(() => runScript(script)).toThrow('no new leader has been confirmed')
    else expect(lastStepOf(runScript(script))).not.toMatch(wrong)
  })
})

describe('the table of fields', () => {
  it('stops the search at a field that it does not list', async () => {
    const mutant = await withPatches(['raft/core/progress', 'probeSent = false;\n    /**', 'probeSent = false;\n    isNew = 1;\n    /**'])
    expect(() => mutant.search(boundsOf('replication'), Infinity)).toThrow('leadership.progress.isNew is a new field of the core')
  })

  it.each(SCENARIOS)(`leaves out no field that matters in $name (replay with BALSA_SEED=${SEED})`, ({ bounds }) => {
    expect(findDifference(bounds, SEED, 10)).toBeNull()
  })

  it('is found wrong if a rule reads a field that it leaves out', async () => {
    const mutant = await withPatches([
      'raft/core/replication',
      'leaderCommit: state.commitIndex,',
      'leaderCommit: progress.pacing.isAwaited ? state.commitIndex : 0,',
    ])
    expect(mutant.findDifference({ ...boundsOf('replication'), terms: 1 }, 1, 50)).not.toBeNull()
  })
})

describe('the manual', () => {
  it.each(SCENARIOS)('gives the bounds and mutants of $name', ({ name, start, bounds, mutants }) => {
    const rows = read('tests/explore/README.md').replaceAll(/\| [\d,]+ \|/g, '| STATES |')
    expect(rows).toContain(`| \`${name}\` | ${start} | ${describeBounds(bounds)} | STATES | ${mutants.join(', ')} |`)
  })

  it('names existing scenarios, or none, for each deviation from the paper', () => {
    const deviations = read('docs/raft-deviations.md').split(/^### /m).slice(1)
    const lines = deviations.map((deviation) => /^Search: (?:none|`).*/m.exec(deviation)?.[0] ?? deviation)
    expect(lines.filter((line) => !line.startsWith('Search: '))).toEqual([])
    const named = lines.flatMap((line) => [...line.matchAll(/`([a-z\d-]+)`/g)].map(([, name]) => name))
    expect(SCENARIOS.map(({ name }) => name)).toEqual(expect.arrayContaining(named))
  })
})
