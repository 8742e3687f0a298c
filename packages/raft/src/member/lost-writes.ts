import { BalsaError } from '@balsa/util/internal'
import type { Configuration, LogIndex, MemberId } from '../base/types.js'
import type { Storage } from '../log/storage.js'
import type { StoreOptions, StoreSurvey } from '../log/survey.js'
import { AppliedRecord, type AppliedRecordOptions } from '../replica/apply/applied-record.js'

interface CheckedLog {
  readonly lastIndex: LogIndex
  readonly configuration: Configuration
  readonly wasReset: boolean
}

/**
 * Checks a starting member. Call this before the replica opens, which would overwrite the record.
 * `stateIndex` is the index that the state machine holds in its own files.
 * @throws DATA_DIRECTORY
 */
export async function refuseLostWrites(
  record: AppliedRecordOptions,
  id: MemberId,
  recovered: Storage['recovered'],
  stateIndex: number,
): Promise<void> {
  const { lastIndex, voteFloor, configurations, baseConfiguration } = recovered
  // Accepting the loss would not help then. The replica refuses such a state, with the advice to salvage it.
  if (stateIndex > lastIndex) return
  const configuration = configurations.at(-1)?.configuration ?? baseConfiguration
  return checkLog(record, id, { lastIndex, configuration, wasReset: voteFloor !== undefined })
}

/**
 * Like {@link refuseLostWrites}, for a stopped member. Changes no file.
 * @throws DATA_DIRECTORY
 */
export function refuseLostWritesIn(store: StoreOptions, { identity, lastIndex, configuration }: StoreSurvey): Promise<void> {
  const { incarnation, memberId, repair } = identity
  const wasReset = repair !== undefined && repair.stage !== 'restored'
  return checkLog({ ...store, incarnation }, memberId, { lastIndex, configuration, wasReset })
}

/**
 * A sole voter applies only what its own log has synced, so a log that ends before the applied record lacks acknowledged writes. A log that
 * was reset is exempt: it replays configurations from before the cluster grew.
 */
async function checkLog(record: AppliedRecordOptions, id: MemberId, { lastIndex, configuration, wasReset }: CheckedLog): Promise<void> {
  const { voters, votersOutgoing } = configuration
  if (wasReset || voters.length === 0 || [...voters, ...votersOutgoing].some((voter) => voter !== id)) return
  const appliedIndex = await AppliedRecord.indexIn(record)
  if (appliedIndex <= lastIndex) return
  throw new BalsaError(
    'DATA_DIRECTORY',
    `acknowledged writes are missing: ${record.directory} has applied entry ${appliedIndex}, but its log ends at ${lastIndex}`,
    {
      hint:
        'The log is an older copy, or was copied while the member ran. Put the newer one back, or restore a backup. ' +
        'To go on without those writes, run balsactl recover --accept-rollback --data-dir on the directory.',
    },
  )
}
