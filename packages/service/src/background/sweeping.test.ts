import { ManualClock } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { DrivenMachine, epoch, put, touch } from '../../../machine/src/machine/driven-machine.test-support.js'
import { untilSwept } from './sweeping.js'

/** A machine with expired keys that are not deleted yet. Each step of a long command takes a second, as on an overloaded processor. */
function overdueMachine() {
  const clock = new ManualClock()
  vi.spyOn(clock, 'defer').mockImplementation((run) => void clock.setTimer(1000, run))
  const machine = new DrivenMachine({ clock, longCommands: { keys: 2, stepKeys: 2, isTurnOver: () => true } })
  machine.run(epoch(1, { clusterVersion: 9 }))
  for (let key = 0; key < 24; key++) machine.run(put(`code/${key}`, 'secret'), touch(`code/${key}`, 1000))
  machine.nowMs = 5000
  machine.run(put('kept'))
  return { clock, machine, compact: vi.fn(async () => undefined) }
}

it('waits for a command that takes seconds to delete the expired keys', async () => {
  const { clock, machine, compact } = overdueMachine()
  void machine.apply([machine.entry(put('kept'))])
  await clock.settled(untilSwept({ machine, clock }, compact))
  expect({ keys: machine.keys, compactions: compact.mock.calls.length }).toEqual({ keys: 1, compactions: 1 })
})

it('gives up if the command that deletes the keys fails', async () => {
  const { clock, machine, compact } = overdueMachine()
  vi.mocked(clock.defer).mockImplementationOnce(() => {
    throw new Error('the member has stopped')
  })
  await expect(machine.apply([machine.entry(put('kept'))])).rejects.toThrow('the member has stopped')
  await clock.settled(untilSwept({ machine, clock }, compact))
  expect(compact).not.toHaveBeenCalled()
})

it('gives up if no command runs, so that a backup is possible without a quorum', async () => {
  const { clock, machine, compact } = overdueMachine()
  await clock.settled(untilSwept({ machine, clock }, compact))
  expect(compact).not.toHaveBeenCalled()
})
