import { asMemberId, crc32, MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { IncarnationTable } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { Coverage } from '../world/coverage.js'
import { type EventOwner, Scheduler } from '../world/scheduler.js'
import { SimNetwork } from './sim-network.js'

const OWNER: EventOwner = { alive: true, paused: false, hold: () => undefined }

async function incarnationTable(): Promise<IncarnationTable> {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/d')
  return IncarnationTable.open({ fileSystem, directory: '/d', clusterId: 1, crc32 })
}

/** Two members that have never met. `heard` collects the first byte of each delivered message. */
async function membersThatNeverMet(): Promise<{ scheduler: Scheduler; network: SimNetwork; heard: number[] }> {
  const scheduler = new Scheduler()
  const network = new SimNetwork(scheduler, new SeededRandom(1), new Coverage())
  const heard: number[] = []
  for (const id of [1, 2]) {
    const admission = {
      incarnation: 10 + id,
      peerIncarnations: await incarnationTable(),
      accepted: () => undefined,
      refused: () => undefined,
    }
    const transport = network.transport(id, OWNER, admission)
    await transport.start({ onMessage: (_from, [first = -1]) => void heard.push(first) })
    transport.setPeers([1, 2].map((peer) => ({ id: asMemberId(peer), address: '', clientAddress: '', name: '' })))
  }
  return { scheduler, network, heard }
}

it('makes the scheduler drain promises during a first handshake, even if nothing else is pending', async () => {
  const { scheduler, network, heard } = await membersThatNeverMet()
  scheduler.unsettled = false
  network.send(1, 2, 'control', Uint8Array.of(0), 11)
  while (scheduler.step(1000)) continue
  expect([heard, scheduler.unsettled]).toEqual([[], true])
})

it.each([1, 3, 1000])('delivers messages sent during the first handshake in order (%i microtasks per message)', async (microtasks) => {
  const { scheduler, network, heard } = await membersThatNeverMet()
  const sent = Array.from({ length: 200 }, (_, at) => at)
  for (const byte of sent) {
    network.send(1, 2, 'control', Uint8Array.of(byte), 11)
    while (scheduler.step(scheduler.nowMs + 1000)) continue
    for (let turn = 0; turn < microtasks; turn++) await Promise.resolve()
  }
  expect(heard).toEqual(sent)
})
