import { BalsaError } from '@balsa/util/internal'

/** The log passes its checksums but lacks records that it once had. Its term and vote cannot be trusted either. */
export class LostLogError extends BalsaError {
  /** Where the proof of the loss came from. A peer's evidence may be gone after a restart, so the member records it. */
  readonly evidence: 'peer' | 'local'

  constructor(message: string, evidence: 'peer' | 'local') {
    super('CORRUPT', message)
    this.evidence = evidence
  }
}
