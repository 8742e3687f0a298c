// @ts-check
/**
 * The mutants: deliberate bugs, each a small patch of built code. Each has a key, such as `A4`. Mutants whose keys start with A to H
 * follow known Raft bugs. The others are specific to Balsa.
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { applications } from './catalogue/applications.mjs'
import { callOrder } from './catalogue/call-order.mjs'
import { clients } from './catalogue/clients.mjs'
import { deploys } from './catalogue/deploys.mjs'
import { durability } from './catalogue/durability.mjs'
import { elections } from './catalogue/elections.mjs'
import { engine } from './catalogue/engine.mjs'
import { groups } from './catalogue/groups.mjs'
import { host } from './catalogue/host.mjs'
import { jobs } from './catalogue/jobs.mjs'
import { lifecycle } from './catalogue/lifecycle.mjs'
import { logSpace } from './catalogue/log-space.mjs'
import { liveness } from './catalogue/liveness.mjs'
import { majority } from './catalogue/majority.mjs'
import { membership } from './catalogue/membership.mjs'
import { mirrors } from './catalogue/mirrors.mjs'
import { progress } from './catalogue/progress.mjs'
import { reads } from './catalogue/reads.mjs'
import { repair } from './catalogue/repair.mjs'
import { replication } from './catalogue/replication.mjs'
import { reservations } from './catalogue/reservations.mjs'
import { safety } from './catalogue/safety.mjs'
import { service } from './catalogue/service.mjs'
import { sessions } from './catalogue/sessions.mjs'
import { snapshots } from './catalogue/snapshots.mjs'
import { storage } from './catalogue/storage.mjs'
import { storeRules } from './catalogue/store-rules.mjs'
import { takeover } from './catalogue/takeover.mjs'
import { transfers } from './catalogue/transfers.mjs'

/**
 * A patch: the built file below packages/, without `dist/` and `.js` (`raft/core/leader`), the exact text to find, and its replacement.
 * @typedef {readonly string[]} Patch
 */

/**
 * @typedef {object} Mutant
 * @property {string} key The entry of the bug list, plus a letter for a variant: `A4`, `A4b`.
 * @property {string} title The bug.
 * @property {readonly Patch[]} patches Empty if the design rules the bug out; see `reason`.
 * @property {readonly string[]} [swarm] The simulator profiles to run, in rotation.
 * @property {number} [budget] The number of simulator runs, if not the default.
 * @property {readonly string[]} [tests] Test files or folders that must fail if the simulator does not catch the bug.
 * @property {string} [reason] Why the mutant has no patch.
 * @property {string} [notes] Why the mutant survives, if it does.
 */

/** @type {readonly Mutant[]} */
export const catalogue = [
  ...elections,
  ...replication,
  ...snapshots,
  ...membership,
  ...reads,
  ...durability,
  ...engine,
  ...clients,
  ...safety,
  ...lifecycle,
  ...logSpace,
  ...liveness,
  ...repair,
  ...progress,
  ...service,
  ...applications,
  ...deploys,
  ...jobs,
  ...mirrors,
  ...host,
  ...storeRules,
  ...storage,
  ...callOrder,
  ...reservations,
  ...sessions,
  ...takeover,
  ...transfers,
  ...groups,
  ...majority,
]

/** The number of bugs with keys A to H, not counting variants: A 22, B 20, C 20, D 19, E 13, F 15, G 12, H 9. */
export const ENTRIES = 130
/** The twenty most important Raft bugs. Each must be caught within 200 runs. */
export const FIRST_TWENTY = 'A1 A2 A4 A6 B1 B2 B3 B7 B10 B17 C1 C4 C9 D1 D3 D5 E2 E3 F4 F13'.split(' ')
/** The mutants that always get the full default budget of runs. */
export const FIRST = [...FIRST_TWENTY, ...'G1 G2 G3 G4 F3 F8 A15 D9'.split(' ')]

/** @param {Mutant} mutant */
export const entryOf = ({ key }) => /^[A-Z]\d+/.exec(key)?.[0] ?? key

/** @param {string} key */
export function mutantOf(key) {
  const mutant = catalogue.find((each) => each.key === key)
  if (mutant === undefined) throw new Error(`there is no mutant ${key}`)
  return mutant
}

const packages = new URL('../../packages/', import.meta.url)

/** @param {string} name */
export function builtUrl(name) {
  const slash = name.indexOf('/')
  return new URL(`${name.slice(0, slash)}/dist/${name.slice(slash + 1)}.js`, packages)
}

/**
 * Returns the patched text of each built file, by URL. Throws if a pattern does not occur exactly once; the mutant then needs updating.
 * @param {Mutant} mutant
 * @returns {Map<string, string>}
 */
export function patchedFiles(mutant) {
  /** @type {Map<string, string>} */
  const files = new Map()
  for (const [name = '', find = '', replacement = ''] of mutant.patches) {
    const url = builtUrl(name)
    const source = files.get(url.href) ?? readFileSync(fileURLToPath(url), 'utf8')
    const parts = source.split(find)
    if (find === '' || parts.length !== 2) throw new Error(`mutant ${mutant.key}: ${parts.length - 1} times in ${name}, not once:\n${find}`)
    files.set(url.href, parts.join(replacement))
  }
  return files
}
