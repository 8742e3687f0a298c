import {
  behindKey,
  behindLease,
  type ClientQuery,
  type ClientQueryAnswer,
  keyFromString,
  type LeaseAnswer,
  type LeasesAnswer,
} from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import type { LeaseInfo, LeaseInfoOptions } from '../store-types.js'
import { checkCall } from './call-options.js'
import { toLease } from './selection.js'

type RunQuery = <Result>(query: () => ClientQuery, map: (answer: ClientQueryAnswer) => Result) => Promise<Result>

/** Reads a lease and its keys page by page. Pages may have different revisions. Returns null if the lease disappears meanwhile. */
export async function leaseInfo(id: bigint, options: LeaseInfoOptions, runQuery: RunQuery): Promise<LeaseInfo | null> {
  checkCall('leaseInfo', options)
  const { keys: withKeys = false } = options
  const keys: Uint8Array[] = []
  for (let keysFrom = ''; ;) {
    const from = keysFrom
    const { lease, revision } = await runQuery(() => ({ type: 'lease', lease: toLease(id), withKeys, keysFrom: from }), leaseAnswer)
    if (lease === null) return null
    for (const key of lease.keys) keys.push(keyFromString(key))
    if (!lease.more) return { id, ttlMs: lease.ttlMs, remainingMs: lease.remainingMs, keys, revision }
    keysFrom = behindKey(lease.keys)
  }
}

export async function allLeases(runQuery: RunQuery): Promise<readonly bigint[]> {
  const found: bigint[] = []
  for (;;) {
    const { leases, more } = await runQuery(() => ({ type: 'leases', from: found.length === 0 ? 0n : behindLease(found) }), leasesAnswer)
    for (const lease of leases) found.push(lease)
    if (!more) return found
  }
}

const unexpectedResponse = (type: string): BalsaError => new BalsaError('MALFORMED', `unexpected response: ${type}`)

function leaseAnswer(answer: ClientQueryAnswer): LeaseAnswer {
  if (answer.type !== 'lease') throw unexpectedResponse(answer.type)
  return answer
}

function leasesAnswer(answer: ClientQueryAnswer): LeasesAnswer {
  if (answer.type !== 'leases') throw unexpectedResponse(answer.type)
  return answer
}
