import { asMemberId, type EventOf, foundingConfiguration, type ReplicaEventType } from '@balsa/raft'
import { CONNECTED, SILENT_LOGGER, withNames } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { transportLog, watchReplica } from './member-watch.js'
import { replicaSeries } from './replica-series.js'

const id = asMemberId(0xabc)

describe('watchReplica', () => {
  /** Returns a fake replica, and `tell`, which makes the replica emit an event. */
  function fakeReplica() {
    const listeners = new Map<string, (event: never) => void>()
    const configuration = foundingConfiguration([{ id: asMemberId(77_777), name: 'n2', address: '', clientAddress: '' }])
    const replica = {
      id,
      [CONNECTED]: new Set<never>(),
      status: () => ({ configuration }) as never,
      on: <T extends ReplicaEventType>(type: T, listener: (event: EventOf<T>) => void): Disposable => {
        listeners.set(type, listener)
        return { [Symbol.dispose]: () => undefined }
      },
    }
    return {
      replica,
      tell: (event: { readonly type: string; readonly [field: string]: unknown }) => listeners.get(event.type)?.(event as never),
    }
  }

  it('logs repeated failed elections once, but counts them all', () => {
    const { replica, tell } = fakeReplica()
    const logged: object[] = []
    const metrics = replicaSeries()
    watchReplica(replica, metrics, { ...SILENT_LOGGER, info: (fields) => void logged.push(fields) })
    const failed = { type: 'role', role: 'preCandidate', term: 3, leaderId: null, reason: 'the election did not end in time' }
    for (let time = 0; time < 100; time++) tell(failed)
    tell({ ...failed, term: 4 })
    tell(failed)
    expect(logged).toMatchObject([{ term: 3 }, { term: 4 }, { term: 3 }])
    expect(metrics.preVotes.get({})).toBe(102)
  })

  it('logs why a slow leader transfers its leadership, and counts the outcomes', () => {
    const { replica, tell } = fakeReplica()
    const logged: object[] = []
    const metrics = replicaSeries()
    watchReplica(replica, metrics, { ...SILENT_LOGGER, warn: (fields, message) => void logged.push({ ...fields, message }) })
    for (const outcome of ['begun', 'done', 'begun', 'failed'] as const) {
      const reason = 'writes to the log take 150 ms'
      tell({ type: 'automaticTransfer', target: asMemberId(77_777), reason, outcome })
    }
    expect(logged[0]).toMatchObject({
      target: 'n2',
      reason: 'writes to the log take 150 ms',
      message: expect.stringMatching(/better leader/),
    })
    expect(logged).toHaveLength(4)
    expect(metrics.automaticTransfers.get({ outcome: 'done' })).toBe(1)
    expect(metrics.automaticTransfers.get({ outcome: 'failed' })).toBe(1)
  })
})

describe('withNames', () => {
  it('replaces member IDs with names where they are known', () => {
    const members = [
      { id: asMemberId(1234567), name: 'n1', address: '', clientAddress: '' },
      { id: asMemberId(7654321), name: '', address: '', clientAddress: '' },
    ]
    const configuration = foundingConfiguration(members)
    expect(withNames(configuration, 'won by 1234567 and 7654321')).toBe('won by n1 and 7654321')
    expect(withNames(configuration, 'member 00000012d687 was removed')).toBe('member n1 was removed')
  })
})

it('logs a failed peer connection only when the reason changes', () => {
  const reported: unknown[] = []
  const log = transportLog({ ...SILENT_LOGGER, info: (fields) => reported.push(fields) })
  for (const reason of ['ENOTFOUND', 'ENOTFOUND', 'ECONNREFUSED', 'ECONNREFUSED'])
    log({ type: 'disconnected', peer: id, lane: 'control', remote: 'n2:2380', reason, retryInMs: 50 })
  expect(reported).toMatchObject([{ reason: 'ENOTFOUND', remote: 'n2:2380' }, { reason: 'ECONNREFUSED' }])
})
