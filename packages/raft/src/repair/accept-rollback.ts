/**
 * Prepares a directory so that a whole cluster can start from copies that were taken at different times.
 *
 * The member discards the log positions that it recorded for its peers, so it no longer reports them as rolled back. Older copies lack
 * votes and entries, and a majority of them could elect a leader that contradicts the newest copy. So until the member has an entry from a
 * new leader, it needs the votes of all voters that hold data. The winner then has the most up-to-date log of all copies, and a term that
 * none of them has led.
 */
import { writeIdentity } from '../log/identity-file.js'
import { type StoreOptions, surveyStore } from '../log/survey.js'
import { AppliedRecord } from '../replica/apply/applied-record.js'
import { locateFiles, nullIfDamaged } from './files.js'
import { savePositions } from './peer-positions.js'

/** Accepts the rollback without changing the log or the state. Idempotent. Throws CORRUPT if the identity file is corrupt. */
export async function acceptRollback(store: StoreOptions): Promise<void> {
  const files = await locateFiles(store)
  const { fileSystem, directory, crc32, identity } = files
  const { repair } = identity
  const survey = await surveyStore(store).catch(nullIfDamaged)
  // Leave the repair record of a copy taken during a reset. Its vote floor (fence.ts) already keeps it from campaigning.
  const isBeingReset = repair?.stage === 'reset' || (repair?.stage === 'catchUp' && (survey?.lastTerm ?? 0) < repair.term)
  if (survey !== null && !isBeingReset) {
    await writeIdentity(fileSystem, directory, { ...identity, repair: { stage: 'restored', term: survey.hardState.term } }, crc32)
  }
  // A record of writes that the log lacks would keep a sole voter from starting.
  const record = { ...store, incarnation: identity.incarnation }
  if (survey !== null && (await AppliedRecord.indexIn(record)) > survey.lastIndex) await AppliedRecord.discard(record)
  await savePositions(files, new Map())
}
