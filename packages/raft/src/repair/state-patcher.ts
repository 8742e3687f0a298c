/**
 * Restores damaged values in the state machine's own files from the files of peers. It is the last resort when no majority is healthy.
 *
 * Safety: as for a log patch, a copy may be used only if it matches what this member stored (its checksum, or its value if the checksum
 * is the damaged part). The state is then what it was, at its own applied index, however far the peer has advanced.
 */
export interface StatePatcher {
  /** Scans the state's files, while no replica has them open, for corrupt values. Null if there are none, or for other corruption. */
  findDamage(): Promise<StateDamage | null>
  /** Returns this member's intact copies of the values that a peer requests. The local state may be corrupt or open. */
  copiesFor(request: Uint8Array): Promise<Uint8Array>
}

export interface StateDamage {
  /** The request to send to peers. Never empty. */
  readonly request: Uint8Array
  /** Durably restores the values for which `answers` has a matching copy. Returns whether there were any. */
  patch(answers: readonly Uint8Array[]): Promise<boolean>
}
