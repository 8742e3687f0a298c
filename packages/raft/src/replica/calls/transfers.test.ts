import { expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { asMemberId } from '../../base/types.js'
import { CallGuards } from './calls.js'
import { TransferTable } from './transfers.js'

function setUp() {
  const clock = new ManualClock()
  const refs: number[] = []
  const guards = new CallGuards(clock)
  const table = new TransferTable(guards)
  return { clock, guards, refs, table, add: (options = {}) => table.add(options, (ref) => refs.push(ref)) }
}

it('resolves a transfer to the new leader, or rejects it with the reason', async () => {
  const { table, refs, add } = setUp()
  const [good, bad, wrong] = [add(), add(), add()]
  table.outcomes(
    [
      { ref: refs[0] ?? 0, target: asMemberId(3) },
      { ref: refs[1] ?? 0, refused: 'TRANSFER_FAILED' },
      { ref: refs[2] ?? 0, refused: 'INVALID' },
    ],
    null,
    () => ({}),
  )
  expect(await good).toBe(3)
  await expect(bad).rejects.toMatchObject({ code: 'TRANSFER_FAILED', family: 'refused' })
  await expect(wrong).rejects.toMatchObject({
    code: 'INVALID',
    message: expect.stringContaining('a reachable voter that is not a witness'),
  })
})

it('reports an unknown outcome after a timeout, because the transfer may still succeed', async () => {
  const { clock, table, refs, add } = setUp()
  const call = add({ timeoutMs: 10 })
  const outcome = expect(call).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  clock.advance(20)
  await outcome
  table.outcomes([{ ref: refs[0] ?? 0, target: asMemberId(2) }], null, () => ({}))
})

it('rejects pending transfers when the replica stops', async () => {
  const { guards, table, add } = setUp()
  const call = add({ timeoutMs: 1000 })
  table.stop()
  await expect(call).rejects.toMatchObject({ code: 'STOPPED' })
  expect(guards.pending).toBe(0)
  await expect(add({ signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
})
