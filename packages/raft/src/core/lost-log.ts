import { BalsaError } from '../errors.js'

/** The log passes its checksums but lacks records that it once had. Its term and vote cannot be trusted either. */
export class LostLogError extends BalsaError {
  /** What proves the loss. Evidence from a peer may be gone after a restart, so the member records it. */
  readonly evidence: 'peer' | 'local'

  constructor(message: string, evidence: 'peer' | 'local') {
    super('CORRUPT', message)
    this.evidence = evidence
  }
}
