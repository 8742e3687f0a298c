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
  const knock = (address: string, port: number) => {
    const socket = new FakeSocket(address, port)
    return { socket, isIn: open.admit(socket as unknown as Socket, (remote) => dismissed.push(remote)) }
  }
  const [member, stranger] = [knock('a', 1), knock('a', 2)]
  open.isMember('a:1')
  expect([knock('a', 3).isIn, dismissed]).toEqual([true, ['a:2']])
  // An evicted connection is not subtracted again when it closes.
  stranger.socket.emit('close')
  expect([knock('b', 1).isIn, knock('c', 1).isIn, dismissed]).toEqual([true, true, ['a:2', 'a:3']])
  for (const remote of ['b:1', 'c:1']) open.isMember(remote)
  expect([knock('d', 1).isIn, dismissed.length, member.socket.destroyed]).toEqual([false, 2, false])
  member.socket.emit('close')
  expect(knock('d', 2).isIn).toBe(true)
})
