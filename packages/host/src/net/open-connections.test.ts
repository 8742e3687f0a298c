import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { expect, it } from 'vitest'
import { OpenConnections } from './open-connections.js'

/** Closes when it is told to, as sockets do: later. */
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

it('strangers make room for others, members stay', () => {
  const open = new OpenConnections({ maxConnections: 3, maxConnectionsPerAddress: 2 })
  const dismissed: string[] = []
  const knock = (address: string, port: number) => {
    const socket = new FakeSocket(address, port)
    return { socket, isIn: open.admit(socket as unknown as Socket, (remote) => dismissed.push(remote)) }
  }
  const [member, stranger] = [knock('a', 1), knock('a', 2)]
  open.isMember('a:1')
  expect([knock('a', 3).isIn, dismissed]).toEqual([true, ['a:2']])
  // It is counted once, whenever it closes.
  stranger.socket.emit('close')
  expect([knock('b', 1).isIn, knock('c', 1).isIn, dismissed]).toEqual([true, true, ['a:2', 'a:3']])
  for (const remote of ['b:1', 'c:1']) open.isMember(remote)
  expect([knock('d', 1).isIn, dismissed.length, member.socket.destroyed]).toEqual([false, 2, false])
  member.socket.emit('close')
  expect(knock('d', 2).isIn).toBe(true)
})
