import { ByteWriter } from '@balsa/util/internal'
import { expect, it } from 'vitest'
import { encodeValue } from '../../../node/src/replica/values.js'
import { writeRecord } from '../entries.js'
import { simulate } from '../simulation/simulate.js'
import { NO_CHANGES } from '../state/changes.js'
import type { StoredTimer, TimerChange } from './timer-table.js'

const TIMER: StoredTimer = { atMs: 1000, command: Uint8Array.of(1, 2, 3) }

async function isAdmitted(timers: TimerChange[]): Promise<boolean> {
  const { machine } = (await simulate(() => ({ initial: {}, commands: { tick: () => undefined } }), { size: 1 })).instance(1)
  machine.timers.stored.set('tick', TIMER)
  const writer = new ByteWriter()
  writeRecord(writer, { changes: { ...NO_CHANGES, timers } })
  return machine.freesSpace(encodeValue(['batch', machine.data.version, 1, 0, 1, writer.detach()]))
}

it("a full disk admits a timer's failure or suspicion, for which the later timers wait", async () => {
  const failure = await isAdmitted([['tick', { ...TIMER, failure: { attempts: 1, retryAtMs: 2000, message: 'no' } }]])
  const suspicion = await isAdmitted([['tick', 1]])
  expect({ failure, suspicion }).toEqual({ failure: true, suspicion: true })
})

it('a full disk refuses a timer that only sets itself again, which would fill the rest of the log', async () => {
  expect(await isAdmitted([['tick', { ...TIMER, atMs: 2000 }]])).toBe(false)
})

it('a full disk refuses the run of a periodic timer, whose record removes it and then sets it again', async () => {
  const removal: TimerChange = ['tick', null]
  const periodic = await isAdmitted([removal, ['tick', { ...TIMER, atMs: 2000 }]])
  const last = await isAdmitted([removal])
  expect({ periodic, last }).toEqual({ periodic: false, last: true })
})
