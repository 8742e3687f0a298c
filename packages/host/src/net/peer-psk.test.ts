import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { createServer } from 'node:tls'
import { afterEach, describe, expect, it } from 'vitest'
import { parseAddress } from './address.js'
import { pskPeerSockets } from './peer-psk.js'
import { type PeerSockets, PLAIN_SOCKETS } from './peer-sockets.js'
import { member, type Node, one, TestBench, two, until } from './tcp.test-support.js'

const SECRET = '0123456789abcdef0123456789abcdef'
const bench = new TestBench()
afterEach(() => bench.dispose())

/** Sends a message through a relay that records both directions. */
async function send(from: PeerSockets, to: PeerSockets) {
  const a: Node = await bench.start(one, {}, { sockets: from, peerAddress: () => a.address })
  const b = await bench.start(two, {}, { sockets: to })
  const [sent, answered]: [Buffer[], Buffer[]] = [[], []]
  const relay = await bench.listen((socket) => {
    const onward = connect(parseAddress(b.address)).on('error', () => socket.destroy())
    bench.sockets.push(onward)
    socket.on('data', (data: Buffer) => sent.push(data)).pipe(onward)
    onward.on('data', (data: Buffer) => answered.push(data)).pipe(socket)
  })
  a.transport.setPeers([member(two, relay)])
  a.transport.send(two, 'control', Buffer.from('confidential'))
  await until(() => b.received.length > 0 || a.events.some(({ type }) => type === 'disconnected'), 'delivery or failure')
  return { a, b, sent: Buffer.concat(sent), answered: Buffer.concat(answered) }
}

function serverHelloExtensions(record: Buffer): number[] {
  const types: number[] = []
  const end = 5 + record.readUInt16BE(3)
  for (let at = 49 + record.readUInt8(43); at < end; at += 4 + record.readUInt16BE(at + 2)) types.push(record.readUInt16BE(at))
  return types
}

const pem = (name: string) => readFileSync(new URL(`../testdata/tls/${name}`, import.meta.url))
const withCertificate: PeerSockets = {
  ...PLAIN_SOCKETS,
  createServer: (onConnection) => createServer({ cert: pem('server-only.pem'), key: pem('server-only.key') }, onConnection),
}

describe('peer connections with a shared secret', () => {
  it('encrypts peer traffic, with an ephemeral key exchange', async () => {
    const { b, sent, answered } = await send(pskPeerSockets(SECRET), pskPeerSockets(Buffer.from(SECRET)))
    expect(b.received.map(({ message }) => Buffer.from(message).toString())).toEqual(['confidential'])
    expect(sent.includes('confidential')).toBe(false)
    const [preSharedKey, keyShare] = [41, 51]
    expect(serverHelloExtensions(answered)).toEqual(expect.arrayContaining([preSharedKey, keyShare]))
  })

  it.each([
    ['another secret', pskPeerSockets(`${SECRET}!`), pskPeerSockets(SECRET)],
    ['a caller without TLS', PLAIN_SOCKETS, pskPeerSockets(SECRET)],
    ['a listener without TLS', pskPeerSockets(SECRET), PLAIN_SOCKETS],
    ['a listener with a certificate', pskPeerSockets(SECRET), withCertificate],
  ])('makes no connection with %s', async (_name, from, to) => {
    const { a, b } = await send(from, to)
    expect([a.states, b.states, b.received]).toEqual([[], [], []])
  })

  it.each(['', SECRET.slice(1), new Uint8Array(31), 42 as never])('refuses a short or mistyped secret (%#)', (secret) => {
    expect(() => pskPeerSockets(secret)).toThrow(/^secret (is too short|must be)/)
  })
})

it('connects members at adjacent steps of a secret rotation, and no others', async () => {
  const steps = [() => pskPeerSockets(SECRET), () => pskPeerSockets(`${SECRET}!`, SECRET), () => pskPeerSockets(`${SECRET}!`)]
  const attempts = []
  for (const listener of steps) {
    const { address } = await bench.start(two, {}, { sockets: listener() })
    for (const dialer of steps.map((step) => step())) {
      const dial = () =>
        new Promise((resolve) => {
          bench.sockets.push(dialer.connect({ ...parseAddress(address), name: '' }, () => resolve(true)).on('error', () => resolve(false)))
        })
      attempts.push([await dial(), await dial(), await dial()].map(Number).join(''))
    }
  }
  expect(attempts).toEqual(['111', '111', '000', '111', '111', '011', '000', '011', '111'])
})
