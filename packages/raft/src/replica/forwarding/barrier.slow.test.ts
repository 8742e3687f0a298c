import { expect, it } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'
import { replicaMessageType } from '../../wire/replica-messages.js'

const VALUE = new Uint8Array(1_000_000).fill(0x61)
/** 10 Mbit/s. */
const BYTES_PER_MS = 1250

async function onSlowLinks() {
  const cluster = await TestReplicas.open(3, { forwarding: true })
  const leader = await cluster.leader()
  await cluster.until(() => cluster.members.every(({ replica }) => replica.leaderId === leader.id))
  const { network, clock } = cluster
  const send = network.send.bind(network)
  const freeAtMs = new Map<number, number>()
  const sent = { bytes: 0 }
  network.send = (from, to, address, lane, message, version) => {
    sent.bytes += message.length
    if (lane === 'control') return send(from, to, address, lane, message, version)
    const atMs = Math.max(clock.now(), freeAtMs.get(from) ?? 0) + message.length / BYTES_PER_MS
    freeAtMs.set(from, atMs)
    clock.setTimer(atMs - clock.now(), () => send(from, to, address, lane, message, version))
  }
  return { cluster, leader, follower: cluster.member((leader.id % 3) + 1), sent }
}

it.each(['in turn', 'at once'])('forwards four 1 MB commands over a slow link without resending any (proposed %s)', async (order) => {
  const { cluster, follower, sent } = await onSlowLinks()
  const propose = () => follower.replica.propose(VALUE)
  if (order === 'at once') await cluster.run(Promise.all([1, 2, 3, 4].map(propose)))
  else for (let count = 0; count < 4; count++) await cluster.run(propose(), 5000)
  expect(sent.bytes).toBeLessThan(1.05 * 4 * 3 * VALUE.length)
})

it('sends a large append only once over a slow link, even in the probe state', async () => {
  const { cluster, leader, follower, sent } = await onSlowLinks()
  cluster.network.isolate(follower.id)
  const { index } = await cluster.run(leader.replica.propose(VALUE))
  await cluster.clock.advanceAsync(2000)
  sent.bytes = 0
  cluster.network.heal()
  await cluster.until(() => follower.replica.status().appliedIndex >= index)
  expect(sent.bytes).toBeLessThan(1.05 * VALUE.length)
})

it.each([['forward'], ['forwardResponse'], ['forward', 'call', 'callResponse']])('retransmits once after losing a %s', async (...types) => {
  const { cluster, leader, follower, sent } = await onSlowLinks()
  const toLose = new Set<string | null>(types)
  cluster.network.addFilter(({ message }) => !toLose.delete(replicaMessageType(message)))
  await cluster.run(follower.replica.propose(VALUE))
  expect([toLose.size, leader.replica.query('length')]).toEqual([0, 1])
  expect(sent.bytes).toBeLessThan(1.05 * 4 * VALUE.length)
})
