import { asMemberId, BalsaError, foundingConfiguration, ManualClock, type MembershipChange } from '../index.js'
import { describe, expect, it } from 'vitest'
import { AddressKeeper, addressUpdate } from './address-keeper.js'

const member = { id: asMemberId(7), name: 'n1', address: 'a:1', clientAddress: 'c:1' }

function keeper(advertisePeer: string, advertiseClient: string, failures: number, listed = member) {
  const clock = new ManualClock()
  const asked: (readonly MembershipChange[])[] = []
  let configuration = foundingConfiguration([listed])
  const options = {
    clock,
    logger: { info: () => undefined, warn: () => undefined },
    status: () => ({ id: listed.id, configuration }),
    hasMoved: () => false,
    name: 'n1',
    advertisePeer,
    advertiseClient,
    admin: {
      changeMembership: (changes: readonly MembershipChange[]) => {
        asked.push(changes)
        if (asked.length <= failures) return Promise.reject(new BalsaError('NO_LEADER', 'nobody leads'))
        const [change] = changes
        if (change?.type === 'update') configuration = foundingConfiguration([change.member])
        return Promise.resolve({ index: 1, ids: [] })
      },
    },
  }
  return { clock, asked, options, keeper: new AddressKeeper(options) }
}

describe('the address keeper', () => {
  it('requests no change while the log has the right addresses', async () => {
    const { keeper: same, asked, options } = keeper('a:1', 'c:1', 0)
    await same.run()
    expect(addressUpdate(options)).toBe(null)
    expect(asked).toEqual([])
  })

  it('announces new addresses, and retries with backoff', async () => {
    const { keeper: moved, asked, clock, options } = keeper('a:2', 'c:2', 2)
    await moved.run()
    expect(asked).toEqual([[{ type: 'update', member: { ...member, address: 'a:2', clientAddress: 'c:2' } }]])
    clock.advance(500)
    await Promise.resolve()
    await Promise.resolve()
    expect(asked.length).toBe(2)
    clock.advance(999)
    expect(asked.length).toBe(2)
    clock.advance(1)
    await Promise.resolve()
    expect(asked.length).toBe(3)
    expect(addressUpdate(options)).toBe(null)
  })

  it('gives a name to a member that was added without one', async () => {
    const { keeper: unnamed, asked, options } = keeper('a:1', 'c:1', 0, { ...member, name: '' })
    await unnamed.run()
    expect(asked).toEqual([[{ type: 'update', member }]])
    expect(addressUpdate(options)).toBe(null)
  })

  it.each([
    { what: 'updates the addresses of members that have swapped them', now: ['b:1', 'c:1', 'a:1'], listed: ['b:1', 'c:1', 'a:1'] },
    {
      what: "keeps its logged address if it is configured with another member's",
      now: ['b:1', 'b:1', 'c:1'],
      listed: ['a:1', 'b:1', 'c:1'],
    },
  ])('$what', async ({ now, listed }) => {
    const clock = new ManualClock()
    const before = ['a:1', 'b:1', 'c:1']
    let members = before.map((address, at) => ({ id: asMemberId(at + 1), name: `n${at}`, address, clientAddress: '' }))
    const hasMoved = (id: number) => now[id - 1] !== before[id - 1]
    const changeMembership = ([change]: readonly MembershipChange[]) => {
      if (change?.type !== 'update') throw new Error('only updates')
      const { id, address } = change.member
      if (members.some((other) => other.id !== id && other.address === address))
        return Promise.reject(new BalsaError('MEMBER_EXISTS', `another member has the address ${address} already`))
      members = members.map((other) => (other.id === id ? change.member : other))
      return Promise.resolve({ index: 1, ids: [] })
    }
    for (const [at, { id, name }] of members.entries()) {
      const status = () => ({ id, configuration: foundingConfiguration(members) })
      const own = { name, advertisePeer: now[at] ?? '', advertiseClient: `client${at}:1` }
      const logger = { info: () => undefined, warn: () => undefined }
      await new AddressKeeper({ clock, logger, status, hasMoved, ...own, admin: { changeMembership } }).run()
    }
    for (let round = 0; round < 10; round++) {
      clock.advance(1000)
      await new Promise((resolve) => setImmediate(resolve))
    }
    expect(members.map(({ address }) => address)).toEqual(listed)
    // A member with a conflicting address keeps retrying, because the other member may still move.
    expect(clock.pending).toBe(now.filter((address, at) => address !== listed[at]).length)
  })

  it('leaves no timer after it is stopped', async () => {
    const { keeper: moved, clock } = keeper('a:2', 'c:1', 1)
    await moved.run()
    moved.stop()
    expect(clock.pending).toBe(0)
  })
})
