// @ts-check
/** Renders this build's mutant results as Markdown. */
import { catalogue } from './catalogue.mjs'
import { isTimeout } from './processes.mjs'

/** @typedef {import('./runner.mjs').Result} Result */
/** @typedef {import('./catalogue.mjs').Mutant} Mutant */

const cell = (/** @type {string} */ text) => text.replaceAll('|', '\\|').replaceAll('\n', ' ')

const OTHER = '*'

/** Section titles, by the first letter of a mutant's key. */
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
  [OTHER]: 'Repair, lifecycle, expiry, jobs and replicate()',
}

/** Formats what caught a mutant. For a test it shows only the file name. @param {Result | undefined} result */
function finder(result) {
  if (result?.caught === 'swarm') return `\`${result.by}\` | ${result.profile} ${result.seed}`
  return `${/^[^:]+/.exec(result?.by ?? '')?.[0]} | `
}

/**
 * @param {string} letter @param {string} title
 * @param {readonly import('./catalogue.mjs').Mutant[]} found @param {ReadonlyMap<string, Result>} results
 */
function section(letter, title, found, results) {
  const rows = found
    .filter(({ key }) => (Object.hasOwn(SECTIONS, key.charAt(0)) ? key.charAt(0) : OTHER) === letter)
    .map((each) => `| ${each.key} | ${cell(each.title)} | ${finder(results.get(each.key))} |`)
  return rows.length === 0 ? [] : [`## ${title}`, '', '| Id | Bug | Caught by | Profile and seed |', '|---|---|---|---|', ...rows, '']
}

/** @param {string} title @param {readonly Mutant[]} mutants @param {(mutant: Mutant) => string} why */
function exceptions(title, mutants, why) {
  const rows = mutants.map((each) => `| ${each.key} | ${cell(each.title)} | ${cell(why(each))} |`)
  return rows.length === 0 ? [] : [`## ${title}`, '', '| Id | Bug | Reason |', '|---|---|---|', ...rows, '']
}

/** @param {ReadonlyMap<string, Result>} results */
export function document(results) {
  const patched = catalogue.filter(({ patches }) => patches.length > 0)
  const caught = patched.filter(({ key }) => (results.get(key)?.caught ?? 'survivor') !== 'survivor')
  const timeouts = caught.filter(({ key }) => isTimeout(results.get(key) ?? { by: '' }))
  const found = caught.filter((mutant) => !timeouts.includes(mutant))
  const simulated = found.filter(({ key }) => results.get(key)?.caught === 'swarm').length
  const missed = patched.filter(({ key }) => results.get(key)?.caught === 'survivor')
  const untried = patched.filter(({ key }) => !results.has(key))
  const impossible = catalogue.filter((mutant) => !patched.includes(mutant))
  return [
    `Of ${patched.length} mutants, ${patched.length - untried.length} ran on this build. The simulator caught ${simulated} and tests caught ${found.length - simulated}. Only a timeout caught ${timeouts.length}.`,
    '',
    ...Object.entries(SECTIONS).flatMap(([letter, title]) => section(letter, title, found, results)),
    ...exceptions('Caught only by a timeout', timeouts, ({ key }) => results.get(key)?.by ?? ''),
    ...exceptions('Not caught', missed, ({ key, notes }) => notes ?? `survived ${results.get(key)?.runs ?? 0} runs`),
    ...exceptions('No result', untried, () => 'not run on this build'),
    ...exceptions('Bugs that this design rules out', impossible, ({ reason = '' }) => reason),
  ].join('\n')
}
