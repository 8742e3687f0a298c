/** Says why a connection has closed, and what to check if the member is running but does not admit the client. */
import { BalsaError } from '@balsa/raft'

export const SECRET_HINT = "Check that this client has the members' current secret, and their clusterToken if it states one."

export const CERTIFICATE_HINT =
  "Check that this client has the members' current CA and, if they ask for one, a certificate that they trust."

/** Common causes: the peer port was given, only one side uses TLS, or a certificate was rejected. */
const EARLY_CLOSE_HINT = 'check that this is a client port, and whether it needs https:// or a client certificate'

interface Endpoint {
  readonly endpoint: string
  readonly earlyCloseHint?: string | undefined
  readonly rejectionHint?: string | undefined
}

/** `isRejected`: see `ConnectionHandlers.onClose`. `isEarly`: the connection opened, and closed before the member's first response. */
export function closeError(
  { endpoint, earlyCloseHint, rejectionHint }: Endpoint,
  reason: string,
  isRejected: boolean,
  isEarly: boolean,
): BalsaError {
  const detail = isEarly ? `, before the handshake: ${earlyCloseHint ?? EARLY_CLOSE_HINT}` : ''
  // A member rejects a secret within the TLS handshake, so an early close at a peer port has another cause.
  const hint = isRejected && !(isEarly && earlyCloseHint !== undefined) ? (rejectionHint ?? CERTIFICATE_HINT) : undefined
  return new BalsaError('UNAVAILABLE', `${endpoint}: ${reason}${detail}`, { hint })
}
