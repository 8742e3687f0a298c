/**
 * Runs the simulator's invariant checks, but keeps the simulation running after a violation, so that the user sees the consequences. The
 * first violation turns the invariant checks off, because the state that they share is no longer valid. The separate checks for lost
 * entries and for linearizability stay on.
 */
import { asIndex, type Configuration } from '@balsa/raft'
import type { RaftCore } from '@balsa/raft/internal'
import { invariantsOf, type Life, type Observer, Violation, World, type WorldOptions } from '@balsa/sim/internal'
import type { Finding } from '../protocol.js'
import type { Narrator, Say } from './narrator.js'

const UNBOUNDED = { maxPendingProposals: Infinity, maxPendingReads: Infinity, maxUncommittedBytes: Infinity, maxCommandBytes: Infinity }

export class CheckedWorld extends World {
  readonly findings: Finding[]
  readonly #say: Say

  constructor(options: WorldOptions, say: Say) {
    const findings: Finding[] = []
    const invariants = invariantsOf(UNBOUNDED).all.map((invariant) => untilViolated(invariant, findings))
    super({ ...options, observers: [...options.observers, ...invariants] })
    this.findings = findings
    this.#say = say
  }

  override fail(error: unknown): void {
    if (!(error instanceof Violation) || error.invariant === 'no-busy-loop') return super.fail(error)
    // Keep only the summary, because the rest of the message is a stack trace or a dump of all disks.
    const [summary = ''] = error.message.slice(`${error.invariant}: `.length).split(/\n| \(m1: /)
    if (this.findings.length === 0) this.report(error.invariant, `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`)
  }

  /** Records a violation, unless the same check has already reported one. */
  report(check: string, text: string): void {
    if (this.findings.some((finding) => finding.check === check)) return
    this.findings.push({ atMs: Math.ceil(this.nowMs), check, text })
    this.#say('violation', `The ${check} check fails. ${text.split('\n')[0]}`)
  }
}

/** Wraps an invariant so that its Violation does not stop the member. The invariant reports it before throwing, so nothing is lost. */
function untilViolated(invariant: Observer, findings: readonly Finding[]): Observer {
  return new Proxy(invariant, {
    get(target, name): unknown {
      const hook: unknown = Reflect.get(target, name)
      if (typeof hook !== 'function') return hook
      return (...given: unknown[]): void => {
        try {
          if (findings.length === 0) Reflect.apply(hook, target, given)
        } catch (error) {
          if (!(error instanceof Violation)) throw error
        }
      }
    },
  })
}

/** Records what the members commit, and reports an index at which two of them commit different entries. */
export class CommittedLog implements Observer {
  readonly name = 'lost-write'
  /** The newest committed configuration. */
  configuration: Configuration | null = null
  readonly #entries: { readonly term: number; readonly member: number }[] = []
  readonly #narrator: Narrator
  readonly #report: (check: string, text: string) => void

  constructor(narrator: Narrator, report: (check: string, text: string) => void) {
    this.#narrator = narrator
    this.#report = report
  }

  termAt(index: number): number | null {
    return this.#entries[index]?.term ?? null
  }

  moved(_life: Life, core: RaftCore, _input: unknown, before: { readonly commitIndex: number }): void {
    for (let index = before.commitIndex + 1; index <= core.commitIndex; index++) {
      const term = core.termAt(asIndex(index))
      if (term === null) continue
      if (index >= this.#entries.length) this.configuration = core.configurationAt(asIndex(index))
      const first = this.#entries[index]
      this.#entries[index] = { term, member: first?.term === term ? first.member : core.id }
      if (first === undefined || first.term === term) continue
      const lost = `m${first.member} committed ${this.#narrator.labelOf(index, first.term).long} as entry ${index}`
      this.#report(this.name, `${lost}, but m${core.id} has now committed an entry of term ${term} in its place.`)
    }
  }
}
