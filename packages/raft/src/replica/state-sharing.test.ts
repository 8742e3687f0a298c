import { expect, it } from 'vitest'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { asMemberId } from '../base/types.js'
import { configurationOf } from './configuration.test-support.js'
import { metaOf } from './scripted-core.test-support.js'
import { StateSharing } from './state-sharing.js'

it("keeps a shared state open while the peer's offset changes, even back to 0, and closes it on a stall", async () => {
  const clock = new ManualClock()
  const peer = asMemberId(2)
  const sharing = new StateSharing({
    transfer: { share: async () => ({ index: 5, sizeBytes: 1000, close: () => undefined }) } as never,
    core: { firstIndex: 6, configurationAt: () => configurationOf(3) } as never,
    storage: { snapshots: { latest: metaOf(5) } } as never,
    clock,
    random: { next: () => 0.5 },
    catchUp: async () => undefined,
  })
  const meta = (await sharing.open(peer, metaOf(5).index)) ?? metaOf(0)
  const isOpenAt = (stored: number): boolean => {
    clock.advance(20_000)
    return sharing.find(peer, meta, stored) !== null
  }
  expect([900, 0, 100, 200, 300, 400].map(isOpenAt)).not.toContain(false)
  expect([400, 400, 400].map(isOpenAt).at(-1)).toBe(false)
})
