/** Writes the state to a backup file: on request, and before a diverged state is replaced. */
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type BackupInfo, backupState, lateCode } from '@balsa/node/internal'
import { messageOf } from '@balsa/util/internal'
import type { MachineHooks } from './command-machine.js'
import type { InstancePorts } from './member-context.js'

const RETRY_MS = 1000

export async function saveState(path: string, index: number, state: () => AsyncIterable<Uint8Array>): Promise<BackupInfo> {
  const { saveBackup } = await lateCode('backup', import('@balsa/node/internal/save-backup'))
  return saveBackup(path, () => backupState(index, state()))
}

/**
 * Returns the hook that saves a diverged state. It retries until the file is written, for example while the disk is full, and the member
 * applies no entries meanwhile. Replaying the log rewrites the same file.
 */
export function stateSaverIn(dataDir: string, logger: InstancePorts['logger'], isStopping: () => boolean): MachineHooks['keepAside'] {
  const directory = resolve(dataDir)
  return async (state, index, hash) => {
    const path = resolve(directory, `diverged-${hash.slice(0, 16)}.backup`)
    for (let attempt = 0; ; attempt++) {
      try {
        await saveState(path, index, state)
        break
      } catch (error) {
        if (isStopping()) throw error
        if (attempt === 0) logger.error({ path, error: messageOf(error) }, "waiting until this member's diverged state can be saved")
      }
      await sleep(RETRY_MS)
    }
    logger.error({ path }, "this member's state had diverged; it is saved as a backup and replaced by the cluster's")
  }
}
