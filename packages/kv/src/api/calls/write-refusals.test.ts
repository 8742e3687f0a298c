import { BalsaError, type ErrorCode } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { rivalStores } from '../../store/rival-stores.test-support.js'

it.each([
  ['ten', 'INVALID', 'the stored value is not a safe integer'],
  [String(Number.MAX_SAFE_INTEGER), 'TOO_LARGE', 'the counter plus 1 is not a safe integer'],
])('blames the stored value %s for a refused increment', async (value, code, text) => {
  const { clock, store } = await rivalStores()
  await clock.settled(store.put('hits', value))
  await expect(clock.settled(store.increment('hits'))).rejects.toMatchObject({ code, message: expect.stringContaining(text) })
})

it.each<ErrorCode>(['INVALID', 'TOO_LARGE'])("keeps the member's own reason for an increment's %s", async (code) => {
  const { clock, store, proposals } = await rivalStores()
  vi.spyOn(proposals, 'push').mockImplementationOnce(() => {
    throw new BalsaError(code, 'the real cause')
  })
  await expect(clock.settled(store.increment('hits'))).rejects.toMatchObject({ code, message: 'the real cause' })
})
