// @ts-check
/** docs/mutants.md, made from the record of all mutants. */
import { catalogue } from './catalogue.mjs'

/** @typedef {import('./ledger.mjs').Recorded} Recorded */
/** @typedef {import('./catalogue.mjs').Mutant} Mutant */

const cell = (/** @type {string} */ text) => text.replaceAll('|', '\\|').replaceAll('\n', ' ')

/** What the letters of the entries stand for. */
const SECTIONS = {
  A: 'Elections and votes',
  B: 'Commitment and log matching',
  C: 'Snapshots, compaction, restart',
  D: 'Membership',
  E: 'Reads and leases',
  F: 'Durability and storage faults',
  G: 'Clients and sessions',
  H: 'Overload and operations',
  I: 'Store, watches, locks and other safety rules',
  L: 'Liveness',
  P: "Hung disks, slow links and etcd's watch stream",
  S: 'Forwarding, authorization, versions and history',
  T: 'Storage engine',
  U: 'Lifecycle, conversion, key expiry and replicate()',
}

/** A test is named by its file: the record has its whole title. @param {Recorded | undefined} result */
function finder(result) {
  if (result?.caught === 'swarm') return `\`${result.by}\` | ${result.profile} ${result.seed}`
  const path = /^[^:]+/.exec(result?.by ?? '')?.[0] ?? ''
  return `[${path.slice(path.lastIndexOf('/') + 1)}](../${path}) | `
}

/**
 * @param {string} letter @param {string} title
 * @param {readonly import('./catalogue.mjs').Mutant[]} found @param {ReadonlyMap<string, Recorded>} results
 */
function section(letter, title, found, results) {
  const rows = found
    .filter(({ key }) => key.startsWith(letter))
    .map((each) => `| ${each.key} | ${cell(each.title)} | ${finder(results.get(each.key))} |`)
  return [`## ${title}`, '', '| Id | Bug | Caught by | Profile and seed |', '|---|---|---|---|', ...rows, '']
}

/** @param {string} title @param {readonly Mutant[]} mutants @param {(mutant: Mutant) => string} why */
function exceptions(title, mutants, why) {
  const rows = mutants.map((each) => `| ${each.key} | ${cell(each.title)} | ${cell(why(each))} |`)
  return rows.length === 0 ? [] : [`## ${title}`, '', '| Id | Bug | Reason |', '|---|---|---|', ...rows, '']
}

const INTRODUCTION = `# Mutation testing

A mutant is a deliberate bug, applied as a text patch to the built code. It counts as caught when a
[simulator check](simulation.md#checks) or a test fails with it and passes without it. \`npm run mutants\` generates this page.

\`\`\`sh
npm run mutants -- --quick       # a few mutants; records nothing
npm run mutants -- --checks      # one mutant for each check of the simulator
npm run mutants -- --stale       # new, changed and surviving mutants
npm run mutants -- --only A4 --no-table
npm run mutants -- --replay A2 --profile default --seed 1
\`\`\`

The patches are in [scripts/mutants/catalogue](../scripts/mutants/catalogue), and a test fails when one no longer applies.
[proofs.mjs](../scripts/mutants/proofs.mjs) assigns a mutant to every check; only that check may catch it. A letter after an id marks a
variant of the same bug. \`never-ends\` means that the runner had to stop the run.

Each row is the latest result for that mutant. Code changes alter what a seed does, so a row from an earlier build may need another seed
today. The runner tries the recorded seed or test first, then searches.
`

/** @param {ReadonlyMap<string, Recorded>} results */
export function document(results) {
  const patched = catalogue.filter(({ patches }) => patches.length > 0)
  const found = patched.filter(({ key }) => (results.get(key)?.caught ?? 'survivor') !== 'survivor')
  const simulated = found.filter(({ key }) => results.get(key)?.caught === 'swarm').length
  const missed = patched.filter((mutant) => !found.includes(mutant))
  const impossible = catalogue.filter((mutant) => !patched.includes(mutant))
  return [
    INTRODUCTION,
    `Of ${patched.length} mutants, the simulator caught ${simulated} and tests caught ${found.length - simulated}.`,
    '[results.json](../scripts/mutants/results.json) has the build of each result.',
    '',
    ...Object.entries(SECTIONS).flatMap(([letter, title]) => section(letter, title, found, results)),
    ...exceptions('Not caught', missed, ({ key, notes }) => notes ?? `survived ${results.get(key)?.runs ?? 0} runs`),
    ...exceptions('Bugs that this design rules out', impossible, ({ reason = '' }) => reason),
  ].join('\n')
}
