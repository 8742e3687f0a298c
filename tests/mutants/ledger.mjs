// @ts-check
/** Caches mutant results in one file per build, so that an interrupted run can resume. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { catalogue } from './catalogue.mjs'
import { checkProvedBy } from './proofs.mjs'

/** @typedef {import('./runner.mjs').Result} Result */
/** @typedef {Result & { readonly plan: string }} Kept */
/** @typedef {Kept & { readonly build: string }} Recorded */

const root = new URL('../../', import.meta.url)
const folder = new URL('node_modules/.cache/balsa-mutants/', root)
/** The results file that is checked into Git. `--table` prints it. */
const RECORD = new URL('results.json', import.meta.url)

const short = (/** @type {import('node:crypto').Hash} */ hash) => hash.digest('hex').slice(0, 12)

/** Hashes the built code of the packages that mutants run in. */
export function buildHash() {
  const hash = createHash('sha256')
  for (const name of ['raft', 'kv', 'engine', 'client', 'host', 'service', 'server', 'sim', 'balsa']) {
    const dist = new URL(`packages/${name}/dist/`, root)
    const files = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((file) => /^(?!bundle).*\.js$/.test(file))
    for (const file of files.sort()) hash.update(`${name}/${file}\0`).update(readFileSync(new URL(file, dist)))
  }
  return short(hash)
}

/** Hashes a mutant's patches, profiles and tests. @param {import('./catalogue.mjs').Mutant} mutant */
const planOf = ({ patches, swarm, tests }) => short(createHash('sha256').update(JSON.stringify([patches, swarm, tests])))

/** Reads the results that are checked into Git, which may be from earlier builds. @returns {Map<string, Recorded>} */
export function readRecord() {
  /** @type {{ results: Recorded[] }} */
  const { results } = existsSync(RECORD) ? JSON.parse(readFileSync(RECORD, 'utf8')) : { results: [] }
  return new Map(results.map((result) => [result.key, result]))
}

/**
 * Whether results.json records that the mutant, as currently defined, was caught.
 * @param {import('./catalogue.mjs').Mutant} mutant
 */
export function isRecorded(mutant) {
  const result = readRecord().get(mutant.key)
  return result?.plan === planOf(mutant) && result.caught !== 'survivor' && result.by === (checkProvedBy(mutant.key) ?? result.by)
}

export class Ledger {
  #path
  /** @type {Map<string, Kept>} */
  #kept = new Map()

  /** @param {string} build */
  constructor(build) {
    this.build = build
    this.#path = fileURLToPath(new URL(`${build}.json`, folder))
    mkdirSync(folder, { recursive: true })
    if (!existsSync(this.#path)) return
    for (const kept of /** @type {Kept[]} */ (JSON.parse(readFileSync(this.#path, 'utf8')))) this.#kept.set(kept.key, kept)
  }

  /**
   * Returns the cached result, unless the mutant has changed or it survived fewer runs than `budget`.
   * @param {import('./catalogue.mjs').Mutant} mutant @param {number} budget
   */
  get(mutant, budget) {
    const kept = this.#kept.get(mutant.key)
    if (kept === undefined || kept.plan !== planOf(mutant)) return undefined
    return kept.caught === 'survivor' && !kept.timedOut && kept.runs < budget ? undefined : kept
  }

  /** @param {import('./catalogue.mjs').Mutant} mutant @param {Result} result */
  put(mutant, result) {
    this.#kept.set(mutant.key, { ...result, message: result.message.slice(0, 400), plan: planOf(mutant) })
    const text = `${JSON.stringify([...this.#kept.values()], null, 1)}\n`
    writeFileSync(`${this.#path}.new`, text)
    renameSync(`${this.#path}.new`, this.#path)
  }

  /** Results of this build, in the order of the catalogue. @returns {Map<string, Result>} */
  results() {
    return new Map(
      catalogue.flatMap((mutant) => {
        const kept = this.get(mutant, 0)
        return kept === undefined ? [] : [[mutant.key, kept]]
      }),
    )
  }
}

/**
 * Writes results.json: the results of this build, and the earlier result of each mutant that has not run on it.
 * @param {string} build @param {ReadonlyMap<string, Result>} results @returns {Map<string, Recorded>}
 */
export function updateRecord(build, results) {
  const before = readRecord()
  /** @type {Map<string, Recorded>} */
  const merged = new Map()
  for (const mutant of catalogue) {
    const plan = planOf(mutant)
    const fresh = results.get(mutant.key)
    const old = before.get(mutant.key)
    if (fresh !== undefined) merged.set(mutant.key, { ...recorded(fresh), build, plan })
    else if (old?.plan === plan) merged.set(mutant.key, old)
  }
  writeFileSync(RECORD, `${JSON.stringify({ build, results: [...merged.values()] }, null, 2)}\n`)
  return merged
}

/** @param {Result} result @returns {Result} */
const recorded = ({ key, caught, by, runs, profile, seed, timedOut }) => ({
  key,
  caught,
  by,
  message: '',
  runs,
  profile,
  seed,
  ...(timedOut === true ? { timedOut } : {}),
})
