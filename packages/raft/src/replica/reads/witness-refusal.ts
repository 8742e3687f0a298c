import { BalsaError } from '@balsa/util/internal'

const MESSAGE = 'this member is a witness: it holds no data'

/** The error with which a witness ends a read, after a quorum has confirmed it. */
export const witnessRefusal = (): BalsaError => new BalsaError('UNAVAILABLE', MESSAGE, { hint: 'Ask another member.' })

/** Tells that error from the other causes of UNAVAILABLE, for which nothing was confirmed. */
export const isWitnessRefusal = (error: unknown): boolean => error instanceof BalsaError && error.message === MESSAGE
