import { expect, it, vi } from 'vitest'
import { MemberClock } from '../world/member-clock.js'
import { runSeed } from './run-seed.js'

const SEED = 1007

async function trace(): Promise<string> {
  const lines: string[] = []
  const { violation } = await runSeed(SEED, {
    profile: 'deposed',
    adjust: (plan) => ({ ...plan, chaosMs: 1000 }),
    globals: globalThis,
    onTrace: (line) => lines.push(line),
  })
  expect(violation, `seed ${SEED} of deposed`).toBeNull()
  return lines.join('\n')
}

it('members that run iterations before other input keep every invariant, and the run can be replayed', async () => {
  const beforeInput = vi.spyOn(MemberClock.prototype, 'beforeInput')
  const first = await trace()
  expect(beforeInput).toHaveBeenCalled()
  beforeInput.mockRestore()
  expect((await trace()) === first).toBe(true)
})
