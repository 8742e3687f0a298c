// @ts-check
/** Caches mutant results in one file per build, so that an interrupted run can resume. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { catalogue } from './catalogue.mjs'

/** @typedef {import('./runner.mjs').Result} Result */
/** @typedef {Result & { readonly plan: string }} Kept */

const root = new URL('../../', import.meta.url)
const folder = new URL('node_modules/.cache/balsa-mutants/', root)

const short = (/** @type {import('node:crypto').Hash} */ hash) => hash.digest('hex').slice(0, 12)

/** Hashes the built code of the packages that mutants run in, and the tests that may catch them. */
export function buildHash() {
  const hash = createHash('sha256')
  for (const name of ['util', 'raft', 'kv', 'engine', 'client', 'host', 'service', 'server', 'sim', 'balsa']) {
    const dist = new URL(`packages/${name}/dist/`, root)
    const files = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((file) => /^(?!bundle).*\.js$/.test(file))
    for (const file of files.sort()) hash.update(`${name}/${file}\0`).update(readFileSync(new URL(file, dist)))
  }
  const tests = execFileSync('git', ['ls-files', '*.test.ts', '*.test-support.ts'], { cwd: root, encoding: 'utf8' }).trim().split('\n')
  for (const file of tests.map((path) => new URL(path, root))) if (existsSync(file)) hash.update(readFileSync(file))
  return short(hash)
}

/** Hashes a mutant's patches, profiles and tests. @param {import('./catalogue.mjs').Mutant} mutant */
const planOf = ({ patches, swarm, tests }) => short(createHash('sha256').update(JSON.stringify([patches, swarm, tests])))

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
   * Returns the cached result, unless the mutant has changed.
   * @param {import('./catalogue.mjs').Mutant} mutant
   */
  get(mutant) {
    const kept = this.#kept.get(mutant.key)
    return kept?.plan === planOf(mutant) ? kept : undefined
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
        const kept = this.get(mutant)
        return kept === undefined ? [] : [[mutant.key, kept]]
      }),
    )
  }
}
