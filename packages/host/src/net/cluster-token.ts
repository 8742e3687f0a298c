import { hash } from 'node:crypto'

/** The token of a cluster whose members state none. */
export const DEFAULT_CLUSTER_TOKEN = 'balsa-cluster'

/** Hashes a stated token to the positive number that members and clients compare. The default token conflicts with no other. */
export const tokenIdOf = (token: string = DEFAULT_CLUSTER_TOKEN): number | undefined =>
  token === DEFAULT_CLUSTER_TOKEN ? undefined : Math.max(1, hash('sha256', token, 'buffer').readUIntBE(0, 6))
