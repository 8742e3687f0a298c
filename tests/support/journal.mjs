// @ts-check
/**
 * Writers that append numbered records through sessions, and a check of the result. Every acknowledged record must be present exactly once
 * and in order, one with an unknown outcome at most once, and a refused one never.
 */
import { connect } from '../../packages/balsa/dist/index.js'

/** @typedef {'acknowledged' | 'unknown' | 'refused'} Outcome */

/** Formats a record from its writer and its number, such as `w3:17;`. @param {number} writer @param {number} number */
const token = (writer, number) => `w${writer}:${number};`

export class Journal {
  /** Times of all acknowledgements, in order (ms, monotonic). @type {number[]} */
  acknowledgedAt = []
  /** The outcome of each append, by writer and record number. @type {Outcome[][]} */
  outcomes = []
  /** @type {Map<string, number>} */
  errors = new Map()
  #stop = false
  /** @type {Promise<void>[]} */
  #running = []
  #endpoints
  #prefix
  #thinkMs
  #connect

  /** @param {{ endpoints: readonly string[], writers: number, prefix?: string, thinkMs?: number, connect?: typeof connect }} options */
  constructor({ endpoints, writers, prefix = 'journal', thinkMs = 0, connect: open = connect }) {
    this.#connect = open
    this.#endpoints = endpoints
    this.#prefix = prefix
    this.#thinkMs = thinkMs
    this.outcomes = Array.from({ length: writers }, () => [])
  }

  start() {
    this.#running = this.outcomes.map((_, writer) => this.#write(writer))
  }

  /** @param {number} writer */
  key(writer) {
    return `${this.#prefix}/${writer}`
  }

  /** @param {number} writer */
  async #write(writer) {
    const store = await this.#connect({ endpoints: this.#endpoints })
    const outcomes = this.outcomes[writer] ?? []
    for (let number = 0; !this.#stop; number++) {
      try {
        await store.append(this.key(writer), token(writer, number), { deadlineMs: 20_000 })
        outcomes.push('acknowledged')
        this.acknowledgedAt.push(performance.now())
      } catch (error) {
        const { code = 'none', family = 'unknown' } = /** @type {{ code?: string, family?: string }} */ (error)
        this.errors.set(code, (this.errors.get(code) ?? 0) + 1)
        outcomes.push(family === 'refused' ? 'refused' : 'unknown')
      }
      if (this.#thinkMs > 0) await new Promise((resolve) => setTimeout(resolve, this.#thinkMs))
    }
    await store.close()
  }

  async stop() {
    this.#stop = true
    await Promise.all(this.#running)
  }

  get acknowledged() {
    return this.acknowledgedAt.length
  }

  /** Returns the longest time in ms without an acknowledgement between `from` and `to`. @param {number} from @param {number} [to] */
  longestGapMs(from, to = performance.now()) {
    let longest = 0
    let previous = from
    for (const at of this.acknowledgedAt) {
      if (at < from) continue
      if (at > to) break
      longest = Math.max(longest, at - previous)
      previous = at
    }
    return Math.max(longest, to - previous)
  }

  /**
   * Reads all records back, and compares them with the recorded outcomes.
   * @param {readonly string[]} [endpoints] defaults to the endpoints of the writers
   * @returns {Promise<{ acknowledged: number, unknown: number, refused: number, found: number, lost: number, duplicated: number,
   * disordered: number, foreign: number, problems: string[] }>}
   */
  async verify(endpoints = this.#endpoints) {
    const store = await this.#connect({ endpoints })
    const total = {
      acknowledged: 0,
      unknown: 0,
      refused: 0,
      found: 0,
      lost: 0,
      duplicated: 0,
      disordered: 0,
      foreign: 0,
      problems: /** @type {string[]} */ ([]),
    }
    for (const [writer, outcomes] of this.outcomes.entries()) {
      const entry = await store.get(this.key(writer), { deadlineMs: 20_000 })
      const text = entry === null ? '' : entry.text()
      check(writer, outcomes, text, total)
    }
    await store.close()
    return total
  }
}

/**
 * @param {number} writer
 * @param {readonly Outcome[]} outcomes
 * @param {string} text
 * @param {Awaited<ReturnType<Journal['verify']>>} total
 */
function check(writer, outcomes, text, total) {
  /** @type {Map<number, number>} */
  const seen = new Map()
  let previous = -1
  for (const part of text.split(';').slice(0, -1)) {
    const number = Number(/^w(\d+):(\d+)$/.exec(part)?.[2] ?? Number.NaN)
    if (part !== token(writer, number).slice(0, -1) || number >= outcomes.length || outcomes[number] === 'refused') {
      total.foreign++
      total.problems.push(`writer ${writer}: found ${JSON.stringify(part)}, which was never accepted`)
      continue
    }
    total.found++
    seen.set(number, (seen.get(number) ?? 0) + 1)
    if (seen.get(number) === 2) {
      total.duplicated++
      total.problems.push(`writer ${writer}: token ${number} is there twice`)
    }
    if (number < previous) {
      total.disordered++
      total.problems.push(`writer ${writer}: token ${number} comes after ${previous}`)
    }
    previous = number
  }
  for (const [number, outcome] of outcomes.entries()) {
    total[outcome]++
    if (outcome === 'acknowledged' && !seen.has(number)) {
      total.lost++
      total.problems.push(`writer ${writer}: token ${number} was acknowledged and is gone`)
    }
  }
}
