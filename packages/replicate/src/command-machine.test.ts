import { asIndex, asTerm } from '@balsa/raft'
import { REPLICATE_TAG } from '@balsa/raft/internal'
import { ByteWriter } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { decodeCall } from './call-entry.js'
import { CommandMachine } from './command-machine.js'
import { type LogEntry, writeRecord } from './entries.js'
import { type Commands, readProgram } from './program.js'
import { type CommandResult, settle } from './results.js'
import { collect, hashOf } from './state/slices.js'
import { decodeValue, encodeValue } from '../../node/src/replica/values.js'

const next = (state: { n: number }) => ++state.n

function machineWith(commands: Commands<{ n: number }> = { next }) {
  let [index, last] = [0, undefined as unknown]
  const kept: string[] = []
  const machine = new CommandMachine(readProgram({ initial: { n: 0 }, commands }), {
    pause: () => Promise.resolve(),
    onOutcome: (_call, outcome) => (last = outcome),
    onApplied: () => undefined,
    onMistake: () => undefined,
    isWatched: () => false,
    nowMs: () => 0,
    keepAside: async (_backup, _index, hash) => void kept.push(hash),
  })
  const applyBytes = async (command: Uint8Array) =>
    (await machine.apply([{ index: asIndex(++index), term: asTerm(1), timeMs: 0, command }]))[0]
  const apply = (entry: LogEntry) => applyBytes(encodeValue(entry))
  return {
    machine,
    kept,
    apply,
    n: () => decodeValue(machine.query(({ n }) => n)),
    async call(name: string, sequence: number) {
      if ((await applyBytes(Uint8Array.of(...REPLICATE_TAG, 1, sequence, 0, 0, ...encodeValue(['call', name, []])))) === null) return null
      // Clone the result, to simulate one that was restored from a snapshot.
      return settle(structuredClone(last as { result: CommandResult }).result)
    },
    announce: (id: number, names: string[], removed: number[] = []) =>
      apply(['announce', { id, name: `m${id}`, commands: names, removed, initial: encodeValue({ n: id * 10 }) }]),
    async switch() {
      const [version, state] = [await apply(['freeze']), await collect(machine.encodeShared())]
      return (await apply(['adopt', version as number, await hashOf(state), 0, 1, Buffer.concat(state)])) as number
    },
    record(sequence: number) {
      const [writer, call] = [
        new ByteWriter(),
        { session: 1, sequence, floor: 0, sinceIndex: 0, command: encodeValue(['call', 'next', []]) },
      ]
      writeRecord(writer, { call, ...machine.withDraft((draft) => machine.run(decodeCall(call), draft)) })
      return writer.take()
    },
  }
}

describe('CommandMachine', () => {
  it('uses the first announced initial state, and refuses a command as long as any member lacks it', async () => {
    const [first, restored] = [machineWith({ other: next }), machineWith()]
    await first.announce(1, [])
    await first.announce(2, ['next'])
    await restored.machine.restore(first.machine.snapshot())
    for (const each of [first, restored]) await expect(each.call('next', 1)).rejects.toThrow(/member m1 does not have it/)
    await restored.announce(2, ['next'], [1])
    expect(await restored.call('next', 2)).toBe(11)
  })

  it('preserves the name, message and primitive properties of an error that a command throws', async () => {
    const member = machineWith({
      fail: () => {
        throw Object.assign(new RangeError('no'), { status: 409, retry: () => 1 })
      },
    })
    await member.announce(1, ['fail'])
    await expect(member.call('fail', 1)).rejects.toMatchObject({ name: 'RangeError', message: 'no', status: 409 })
  })

  it('in the mode `changes`, ignores a call entry, a duplicate command and a batch for an old state version', async () => {
    const member = machineWith()
    await member.announce(1, ['next'])
    await member.call('next', 1)
    const version = await member.switch()
    expect(await member.call('next', 2)).toBeNull()
    expect(await member.apply(['batch', version, 1, 0, 1, Buffer.concat([member.record(1), member.record(2)])])).toBe(0)
    expect(await member.apply(['batch', version, 2, 0, 1, member.record(2)])).toBeNull()
    expect(member.n()).toBe(11)
  })

  it('applies a multi-part batch atomically, even across a snapshot, and never mixes the parts of two batches', async () => {
    const [member, restored] = [machineWith(), machineWith()]
    await member.announce(1, ['next'])
    const [version, bytes] = [await member.switch(), member.record(1)]
    const part = (id: number, at: number): LogEntry => [
      'batch',
      version,
      id,
      at,
      3,
      bytes.subarray(4 * at, at < 2 ? 4 * at + 4 : undefined),
    ]
    for (const at of [0, 1, 1, 0]) await member.apply(part(7, at))
    await restored.machine.restore(member.machine.snapshot())
    expect([await restored.apply(part(8, 2)), restored.n()]).toEqual([null, 10])
    expect([await restored.apply(part(7, 2)), restored.n()]).toEqual([1, 11])
  })

  it('a snapshot holds the state at the time of the call, in the modes `calls` and `changes`', async () => {
    const [member, restored] = [machineWith(), machineWith()]
    await member.announce(1, ['next'])
    const early = member.machine.snapshot()
    await member.call('next', 1)
    const [version, late] = [await member.switch(), member.machine.snapshot()]
    await member.apply(['batch', version, 1, 0, 1, member.record(2)])
    expect([await restored.machine.restore(early).then(restored.n), await restored.machine.restore(late).then(restored.n)]).toEqual([
      10, 11,
    ])
  })

  it.each([1, 2])('a frozen member that restores a snapshot backs up its own state only if the two differ (member %i)', async (id) => {
    const [winner, lagging] = [machineWith(), machineWith()]
    await winner.announce(1, ['next'])
    await winner.switch()
    await lagging.announce(id, ['next'])
    await lagging.apply(['freeze'])
    await lagging.machine.restore(winner.machine.snapshot())
    expect([lagging.n(), lagging.kept.length]).toEqual([10, id - 1])
  })
})
