import { describe, expect, it } from 'vitest'
import { BalsaError } from '../errors.js'
import { forwardingCluster } from './forwarding.test-support.js'
import { bytesOf, textOf } from './word-list.test-support.js'

describe('a leader that receives forwarded commands', () => {
  it('asks its hook once for each, which admits, delays or refuses', async () => {
    const { cluster, leader, propose } = await forwardingCluster()
    const events: string[] = []
    leader.replica.admitForwarded((command) => {
      const word = textOf(command)
      events.push(word)
      if (word === 'denied') throw new BalsaError('PERMISSION_DENIED', 'no')
      if (word === 'broken') return Promise.reject(new TypeError('a bug'))
      if (word === 'quick') return undefined
      return new Promise((resolve) => cluster.clock.setTimer(2000, () => resolve(() => events.push(leader.machine.words.join()))))
    })
    const words = ['slow', 'denied', 'broken', 'quick']
    expect(await cluster.run(Promise.all(words.map((word) => propose(word))))).toEqual([2, 'PERMISSION_DENIED', 'UNAVAILABLE', 1])
    expect(events).toEqual([...words, 'quick,slow'])
  })

  it('does not append a delayed command in a later term of its own', async () => {
    const { cluster, leader, origin, propose } = await forwardingCluster()
    let released = 0
    leader.replica.admitForwarded(() => new Promise((resolve) => cluster.clock.setTimer(1000, () => resolve(() => released++))))
    const result = propose('a')
    await cluster.clock.advanceAsync(10)
    await cluster.run(leader.replica.transferLeadership(origin.id))
    expect(await cluster.run(result)).toBe('SUPERSEDED')
    await cluster.run(origin.replica.transferLeadership(leader.id))
    await cluster.clock.advanceAsync(2000)
    expect([leader.machine.words, released]).toEqual([[], 1])
  })

  it('appends its first command ahead of them', async () => {
    const { cluster, origin, propose } = await forwardingCluster({ firstCommand: ({ index }) => bytesOf(`first@${index}`) })
    await cluster.run(propose('a'))
    expect(origin.machine.words).toEqual(['first@1', 'a'])
  })
})
