import { BalsaError } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import type { Storage } from '../log/storage.js'
import { AppliedRecord, type AppliedRecordOptions } from '../replica/apply/applied-record.js'

/**
 * A sole voter applies only what its own log has synced, so a log that ends before the applied record lacks acknowledged writes. Call this
 * before the replica opens, which would overwrite the record. A log that was reset is exempt: it replays configurations from before the
 * cluster grew.
 * @throws DATA_DIRECTORY
 */
export async function refuseLostWrites(record: AppliedRecordOptions, id: MemberId, recovered: Storage['recovered']): Promise<void> {
  const { lastIndex, voteFloor, configurations, baseConfiguration } = recovered
  const { voters, votersOutgoing } = configurations.at(-1)?.configuration ?? baseConfiguration
  if (voteFloor !== undefined || voters.length === 0 || [...voters, ...votersOutgoing].some((voter) => voter !== id)) return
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
