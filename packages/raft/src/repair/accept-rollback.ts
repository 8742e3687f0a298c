/**
 * Prepares a directory for the start of a whole cluster from copies that were taken at different moments.
 *
 * The member forgets how far it has seen its peers get, so it no longer reports them as rolled back. The older copies have forgotten votes
 * and entries, and a majority of them could elect a leader that contradicts the newest copy. So until it has an entry of a new leader, the
 * member wins an election only with the votes of all voters that hold data. The winner then has the most up-to-date log of all copies, and
 * a term that none of them has led.
 */
import { writeIdentity } from '../log/identity-file.js'
import { type StoreOptions, surveyStore } from '../log/survey.js'
import { locateFiles, nullIfDamaged } from './files.js'
import { savePositions } from './peer-positions.js'

/** Changes neither log nor state, and can be repeated. Throws CORRUPT if the identity file is damaged. */
export async function acceptRollback(store: StoreOptions): Promise<void> {
  const files = await locateFiles(store)
  const { fileSystem, directory, crc32, identity } = files
  const { repair } = identity
  const survey = await surveyStore(store).catch(nullIfDamaged)
  // A copy taken during a reset keeps its vote floor, which also keeps it from campaigning.
  const isBeingReset = repair?.stage === 'reset' || (repair?.stage === 'catchUp' && (survey?.lastTerm ?? 0) < repair.term)
  if (survey !== null && !isBeingReset) {
    await writeIdentity(fileSystem, directory, { ...identity, repair: { stage: 'restored', term: survey.hardState.term } }, crc32)
  }
  await savePositions(files, new Map())
}
