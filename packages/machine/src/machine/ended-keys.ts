import { asIndex, asTerm } from '@balsa/raft'
import type { Backend } from '../backend/backend.js'
import { MAX_CLUSTER_VERSION } from '../model/cluster-version.js'
import { type Command, encodeCommand } from '../model/command.js'
import type { KvStateMachine } from './kv-state-machine.js'

/**
 * Brings the expiring keys of a restored backup up to the Unix time `wallMs`, with the commands that a leader would log when it starts on
 * that backup. `backend` is the machine's. Never call it on a member's state.
 */
export async function endKeysBy(machine: KvStateMachine, backend: Backend, wallMs: number): Promise<void> {
  if (!machine.hasExpiringKeys) return
  const { timeMs } = machine
  const term = asTerm((machine.epoch?.term ?? 0) + 1)
  const apply = (command: Command): Promise<void> | null => {
    machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term, timeMs, command: encodeCommand(command) }])
    return backend.ready()
  }
  await apply({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: Number.MAX_SAFE_INTEGER, restarted: true })
  do await apply({ type: 'wallClock', term, offsetMs: wallMs - timeMs })
  while (machine.isOverdue())
}
