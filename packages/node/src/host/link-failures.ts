/** Says why a host reaches no quorum. Without a logger, nothing else would show a wrong secret or certificate. */
import type { TransportEvent } from '@balsa/host/internal'
import { BalsaError, type MemberId, type Replica } from '@balsa/raft'
import { CONNECTED } from '@balsa/raft/internal'
import { WARN_AFTER_MS } from '../embedded/opening.js'

const HINT = 'Start the missing hosts with the same secret or certificates, and check that they reach each other.'
/** The TLS alerts with which a peer refuses credentials. */
const REFUSAL = /alert (handshake failure|illegal parameter|decrypt error|unknown ca|.*certificate)/

export class LinkFailures {
  /** Why the last connection to each host has ended or failed. */
  readonly #reasons = new Map<MemberId, string>()

  readonly record = (event: TransportEvent): void => {
    if (event.type !== 'disconnected' || event.lane !== 'control') return
    const { peer, reason } = event
    this.#reasons.set(peer, REFUSAL.test(reason) ? `it does not accept this host's secret or certificate (${reason})` : reason)
  }

  /** Warns once if the list of groups still has no leader some time after the start. */
  warnLater(list: Replica, warn: (text: string) => void): void {
    const timer = setTimeout(() => {
      const reason = this.#describe(list)
      if (reason !== null) warn(`no quorum; ${reason}. ${HINT}`)
    }, WARN_AFTER_MS).unref()
    void list.closed.then(() => clearTimeout(timer))
  }

  /** Adds the failed connections to an error that they may have caused. Returns any other error as it is. */
  explain(list: Replica, error: unknown): unknown {
    if (!(error instanceof BalsaError) || !['DEADLINE', 'NO_LEADER', 'OUTCOME_UNKNOWN'].includes(error.code)) return error
    const reason = this.#describe(list)
    const hint = error.family === 'unknown' ? error.hint : HINT
    return reason === null ? error : new BalsaError(error.code, `${error.message}; ${reason}`, { cause: error, hint })
  }

  #describe(list: Replica): string | null {
    const { state, leaderId, configuration } = list.status()
    if (state !== 'running' || leaderId !== null) return null
    const missing = configuration.members.filter(({ id }) => this.#reasons.has(id) && !list[CONNECTED].has(id))
    return missing.map(({ id, name, address }) => `no connection to ${name} (${address}): ${this.#reasons.get(id)}`).join('; ') || null
  }
}
