/** Reports whether self-repair could fix a stopped member, without changing any file. */
import type { BalsaError } from '@balsa/util/internal'
import { LostLogError } from '../core/lost-log.js'
import { IncarnationTable } from '../log/incarnation-table.js'
import { type StoreOptions, type StoreSurvey, surveyStore } from '../log/survey.js'
import { findIntactLog } from './fetch.js'
import { isDamage, locateFiles, type MemberFiles, nullIfDamaged } from './files.js'
import { nextPatch, restoreBatch } from './patch.js'
import { findRebuildSource, verifySnapshot } from './rebuild.js'
import { salvageEntries, salvageMembership } from './salvage.js'
import { planTrim } from './trim.js'

export type Diagnosis =
  | { readonly damage: null; readonly survey: StoreSurvey }
  /** `isRepairable`: the member can be repaired without a leader, from its own files or from the logs of the other stores. */
  | {
      readonly damage: BalsaError
      readonly isRepairable: boolean
      /** Whether the member knows of no other member. Not set if its identity file is corrupt. */
      readonly isAlone?: boolean
      /** Set if the member's log is intact. It can then fetch the state from a healthy member whose log reaches this index. */
      readonly fetchesFrom?: number
    }

/**
 * `verifyState` checks the state machine's own files and returns their applied index, or null if there are none. It throws CORRUPT
 * if they are damaged or end before `referredIndex`.
 */
export async function diagnoseStore(
  store: StoreOptions,
  others: readonly StoreOptions[],
  verifyState: (referredIndex: number) => Promise<number | null>,
): Promise<Diagnosis> {
  let files: MemberFiles | null = null
  try {
    files = await locateFiles(store)
    if (files.identity.repair?.stage === 'reset') throw new LostLogError(`${store.directory} is in the middle of a reset`, 'local')
    const survey = await surveyStore(store)
    const isComplete = await verifySnapshot(files)
    const applied = (await verifyState(isComplete || !survey.holdsData ? 0 : survey.snapshotIndex)) ?? 0
    if (applied <= survey.lastIndex) return { damage: null, survey }
    throw new LostLogError(`${store.directory}: the state is at index ${applied}, but the log ends at ${survey.lastIndex}`, 'local')
  } catch (damage) {
    if (!isDamage(damage)) throw damage
    if (files === null) return { damage, isRepairable: false }
    const isAlone = await hasNoPeers(files)
    if (damage instanceof LostLogError || files.identity.repair?.stage === 'lost') return { damage, isRepairable: false, isAlone }
    const log = await findIntactLog(files)
    const canTrim = isAlone && (await planTrim(files, (await verifyState(0).catch(nullIfDamaged)) ?? 0)) !== null
    const fetches = log === null ? {} : { fetchesFrom: log.need.minIndex }
    return { damage, isRepairable: canTrim || (await isRepairable(files, others)), isAlone, ...fetches }
  }
}

async function hasNoPeers(files: MemberFiles): Promise<boolean> {
  const { newest } = await salvageMembership(files)
  if (newest !== null) return newest.members.length === 1
  const peers = await IncarnationTable.open({ ...files, clusterId: files.identity.clusterId }).catch(nullIfDamaged)
  return peers?.hasOthersThan([]) === false
}

async function isRepairable(files: MemberFiles, others: readonly StoreOptions[]): Promise<boolean> {
  if ((await findRebuildSource(files)) !== null) return true
  const batch = await nextPatch(files)
  if (batch === null) return false
  const sources = []
  for (const other of others) {
    const peer = await locateFiles(other).catch(nullIfDamaged)
    if (peer !== null) sources.push((await salvageEntries(peer, batch.request)).entries)
  }
  return restoreBatch(batch, sources, files.crc32) !== null
}
