import { type AppliedCommand, asIndex, asTerm } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import { type Command, encodeCommand, type EpochCommand } from '../model/command.js'
import type { CommandResult } from '../model/result.js'
import { KvStateMachine, type KvStateMachineOptions } from './kv-state-machine.js'

export const epoch = (id: number, more: Partial<EpochCommand> = {}): Command => ({
  type: 'epoch',
  clusterVersion: 2,
  id,
  maxHistoryBytes: 2 ** 31,
  restarted: false,
  ...more,
})

export const put = (key: string, value = '', lease = 0n): Command => ({
  type: 'txn',
  stamp: null,
  txn: {
    compares: [],
    success: [{ type: 'put', key: keyFromString(key), value: keyFromString(value), lease, previous: false }],
    failure: [],
  },
})

export const touch = (key: string, ttlMs: number): Command => ({
  type: 'txn',
  stamp: null,
  txn: { compares: [], success: [{ type: 'put', key: keyFromString(key), value: null, lease: 0n, previous: false, ttlMs }], failure: [] },
})

/** A state machine whose log, term and cluster time the test controls. */
export class DrivenMachine extends KvStateMachine {
  term = 1
  nowMs = 0

  entry(command: Command | Uint8Array): AppliedCommand {
    const bytes = command instanceof Uint8Array ? command : encodeCommand(command)
    return { index: asIndex(this.appliedIndex + 1), term: asTerm(this.term), timeMs: this.nowMs, command: bytes }
  }

  /** Applies the commands one by one, and returns the last result. */
  run(...commands: readonly (Command | Uint8Array)[]): CommandResult {
    const result = commands.flatMap((command) => this.applyAtOnce([this.entry(command)])).at(-1)
    invariant(result !== undefined, 'there is a command')
    return result
  }

  get keys(): number {
    return this.query({ type: 'stats' }).keys
  }

  text(key: string): string | null {
    const { record } = this.query({ type: 'get', key: keyFromString(key) })
    return record === null ? null : keyToString(record.value)
  }

  async copy(options?: KvStateMachineOptions): Promise<DrivenMachine> {
    const copy = new DrivenMachine(options)
    await copy.restore(this.snapshot())
    return Object.assign(copy, { term: this.term, nowMs: this.nowMs })
  }
}

export function machineAfter(...commands: readonly Command[]): DrivenMachine {
  const machine = new DrivenMachine()
  machine.run(...commands)
  return machine
}
