import type { MemberStatus } from '@balsa/kv'
import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import type { Caller } from './endpoint.js'
import { etcdMember, LocalStore } from './local-store.test-support.js'
import type { EtcdMember } from './member.js'
import { TestSink } from './sink.test-support.js'
import { untilEnd } from './stream-end.js'

class ElectingStore extends LocalStore {
  hasLeader = true
  polls = 0

  override status(): MemberStatus {
    this.polls += 1
    return { ...super.status(), leaderId: this.hasLeader ? this.memberId : null }
  }
}

class LeaderRequiringSink extends TestSink<unknown> {
  override header(): string | undefined {
    return 'true'
  }
}

const forever = new Promise<void>(() => undefined)

/** Opens a long-lived stream. `text` is its error message, or empty while it is open. */
function follow(member: EtcdMember, caller: Caller = new LeaderRequiringSink()): { text: string } {
  const outcome = { text: '' }
  void untilEnd(member, caller, forever).catch((error: unknown) => {
    outcome.text = error instanceof Error ? error.message : String(error)
  })
  return outcome
}

it('ends streams that require a leader after several election timeouts without one, using one shared timer', async () => {
  const store = new ElectingStore()
  const clock = new ManualClock()
  const member = etcdMember(store, { clock })
  const streams = Array.from({ length: 50 }, () => follow(member))
  const plain = follow(member, new TestSink())
  store.polls = 0
  await clock.advanceAsync(10_000)
  expect(store.polls).toBe(10)
  store.hasLeader = false
  await clock.advanceAsync(3000)
  expect(streams.map(({ text }) => text)).toEqual(streams.map(() => ''))
  store.hasLeader = true
  await clock.advanceAsync(1000)
  store.hasLeader = false
  await clock.advanceAsync(3000)
  expect(streams[0]?.text).toBe('')
  await clock.advanceAsync(1000)
  expect(streams.map(({ text }) => text)).toEqual(streams.map(() => 'etcdserver: no leader'))
  expect(plain.text).toBe('')
  expect(clock.pending).toBe(0)
  store.hasLeader = true
  const again = follow(member)
  await clock.advanceAsync(5000)
  expect([again.text, clock.pending]).toEqual(['', 1])
  member.stop()
  await clock.advanceAsync(0)
  expect([again.text, plain.text, clock.pending]).toEqual(['etcdserver: server stopped', 'etcdserver: server stopped', 0])
})
