import { asIndex, asTerm } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { CommandMachine, type Commands, type LogEntry, settle } from './command-machine.js'
import { encodeValue } from './values.js'

function machineWith(commands: Commands<{ n: number }>) {
  const machine = new CommandMachine(commands, encodeValue({ n: 0 }))
  // Cloned, as after passing through a snapshot.
  const apply = (entry: LogEntry) =>
    structuredClone(machine.apply([{ index: asIndex(1), term: asTerm(1), timeMs: 0, command: encodeValue(entry) }])).map(settle)[0]
  return {
    machine,
    call: (name: string) => apply(['call', name, []]),
    announce: (id: number, names: string[], removed: number[] = []) =>
      apply(['announce', { id, name: `m${id}`, commands: names, removed, initial: encodeValue({ n: id * 10 }) }]),
  }
}

describe('CommandMachine', () => {
  it('takes the first initial state, and refuses a command until the member without it is removed', async () => {
    const [first, restored] = [machineWith({}), machineWith({ next: (state) => ++state.n })]
    first.announce(1, [])
    first.announce(2, ['next'])
    await restored.machine.restore(first.machine.snapshot())
    for (const { call } of [first, restored]) expect(() => call('next')).toThrow(/member m1 does not have it/)
    restored.announce(2, ['next'], [1])
    expect(restored.call('next')).toBe(11)
  })

  it('keeps the name, message and simple properties of an error', () => {
    const { announce, call } = machineWith({
      fail: () => {
        throw Object.assign(new RangeError('no'), { status: 409, retry: () => 1 })
      },
    })
    announce(1, ['fail'])
    expect(() => call('fail')).toThrow(expect.objectContaining({ name: 'RangeError', message: 'no', status: 409 }))
  })
})
