/**
 * Tells a session that has expired during a request from one that was logged out. The store's history records which it was.
 *
 * Ann's session ends at 12:00. At 11:59 she starts an upload, which reads `sessions/ann` at revision 70. At 12:04 it ends, and with
 * `resave: true` express-session saves the unchanged session, whose key is gone by then. A read at revision 70 still finds a key that was
 * deleted, but not one that has expired. So if that read finds nothing, and no other request has changed or re-created the session since,
 * the adapter stores it again, as connect-redis does. A request that never saves, such as an abandoned stream, has prolonged nothing.
 *
 * Where the history cannot tell, the session stays ended: after a compaction, over the etcd API, and below cluster version 5.
 */
import type { Namespace } from '@balsa/kv'
import { adapterLinkOf } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import { isSameSession } from './session-json.js'

/** Limits the watch, which would otherwise wait for the end of an outage. */
const MAX_REPLAY_MS = 10_000

/** A session as a request has read or written it, and the store's revision at that time. */
interface SeenSession {
  readonly json: string
  readonly revision: number
}

/** For a session whose key is missing: whether it has expired, and has had nothing but renewals since it was `seen`. */
export async function hasExpiredUnchanged(keys: Namespace, id: string, seen: SeenSession): Promise<boolean> {
  if (adapterLinkOf(keys)?.recordsExpiries?.() !== true) return false
  try {
    return (await keys.get(id, { revision: seen.revision })) === null && (await hasOnlyRenewals(keys, id, seen))
  } catch (error) {
    if (error instanceof BalsaError && error.code === 'COMPACTED') return false
    throw error
  }
}

/** A watch does not say when it has caught up. So this writes the very next key, for 1 ms, and reads the events up to that write. */
async function hasOnlyRenewals(keys: Namespace, id: string, seen: SeenSession): Promise<boolean> {
  const marker = `${id}\0`
  const { revision } = await keys.put(marker, '{}', { ttlMs: 1 })
  const options = { fromRevision: seen.revision + 1, only: 'puts', signal: AbortSignal.timeout(MAX_REPLAY_MS) } as const
  for await (const event of keys.watch({ from: id, to: `${marker}\0` }, options)) {
    if (event.revision >= revision) return true
    if (event.type !== 'put' || event.entry.keyText() === marker) continue
    const wasRecreated = event.entry.version === 1
    if (wasRecreated || !isSameSession(event.entry.text(), seen.json)) return false
  }
  return false
}
