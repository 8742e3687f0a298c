import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { expect, it } from 'vitest'
import { OpenConnections } from './open-connections.js'

/** Like a real socket, it emits `close` only some time after `destroy`. */
class FakeSocket extends EventEmitter {
  readonly remotePort: number
  readonly remoteAddress: string
  destroyed = false

  constructor(remoteAddress: string, remotePort: number) {
    super()
    this.remoteAddress = remoteAddress
    this.remotePort = remotePort
  }

  destroy(): void {
    this.destroyed = true
  }
}

it('evicts unauthenticated connections at the limit, but never members', () => {
  const open = new OpenConnections({ maxConnections: 3, maxConnectionsPerAddress: 2 })
  const dismissed: string[] = []
  const dial = (address: string, port: number) => {
    const socket = new FakeSocket(address, port)
    return { socket, isIn: open.admit(socket as unknown as Socket, (remote) => dismissed.push(remote)) }
  }
  const [member, unauthenticated] = [dial('a', 1), dial('a', 2)]
  open.isMember('a:1')
  expect([dial('a', 3).isIn, dismissed]).toEqual([true, ['a:2']])
  // Closing an evicted connection must not free its slot a second time.
  unauthenticated.socket.emit('close')
  expect([dial('b', 1).isIn, dial('c', 1).isIn, dismissed]).toEqual([true, true, ['a:2', 'a:3']])
  for (const remote of ['b:1', 'c:1']) open.isMember(remote)
  expect([dial('d', 1).isIn, dismissed.length, member.socket.destroyed]).toEqual([false, 2, false])
  member.socket.emit('close')
  expect(dial('d', 2).isIn).toBe(true)
})
