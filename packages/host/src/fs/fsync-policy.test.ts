import { expect, it } from 'vitest'
import { FsyncPolicy } from './fsync-policy.js'

const SMALL = 64 * 1024
const LARGE = SMALL + 1
/** The number of consecutive fast fsyncs that FsyncPolicy requires. */
const FAST_SYNCS_REQUIRED = 4

function fastDisk(mayWait: () => boolean = () => true): FsyncPolicy {
  const policy = new FsyncPolicy(mayWait)
  for (let round = 0; round < FAST_SYNCS_REQUIRED; round++) {
    expect(policy.shouldBlock(SMALL)).toBe(false)
    policy.took(SMALL, 0.2)
  }
  return policy
}

it('blocks the event loop only after several fast fsyncs', () => {
  expect(fastDisk().shouldBlock(SMALL)).toBe(true)
})

it('uses a thread for a large fsync, and does not count it as evidence of a fast disk', () => {
  expect(fastDisk().shouldBlock(LARGE)).toBe(false)
  const policy = new FsyncPolicy(() => true)
  for (let round = 0; round < 100; round++) policy.took(LARGE, 0.2)
  expect(policy.shouldBlock(SMALL)).toBe(false)
})

it('stops blocking after one slow fsync, until several fast ones follow', () => {
  for (const bytes of [SMALL, LARGE]) {
    const policy = fastDisk()
    policy.took(bytes, 30)
    for (let round = 0; round < FAST_SYNCS_REQUIRED - 1; round++) policy.took(SMALL, 0.2)
    expect(policy.shouldBlock(SMALL)).toBe(false)
    policy.took(SMALL, 0.2)
    expect(policy.shouldBlock(SMALL)).toBe(true)
  }
})

it('blocks only if mayWait allows it at that fsync', () => {
  let mayWait = false
  const policy = fastDisk(() => mayWait)
  expect(policy.shouldBlock(SMALL)).toBe(false)
  mayWait = true
  expect(policy.shouldBlock(SMALL)).toBe(true)
})
