import { expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm, type Configuration } from '../base/types.js'
import { crc32 } from '../log/crc32.js'
import { openStorage } from '../log/storage-support.test-support.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { MemoryNetwork } from '../testing/memory/memory-transport.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { decodeMessage, encodeMessage } from '../wire/message-codec.js'
import { locateFiles } from './files.js'
import { isRepairMessage, sendRepairMessage } from './messages.js'
import { RepairSession } from './session.js'

const EMPTY: Configuration = { members: [], voters: [], votersOutgoing: [], learners: [], joining: [], witnesses: [], removed: [] }

/** Starts the repair of a member with this base configuration. A peer that has joined responds at once, and the leader confirms a reset. */
async function startRepair(base: Configuration | null) {
  const [fileSystem, clock, random] = [new MemoryFileSystem(), new ManualClock(), new SeededRandom(1)]
  const storage = await openStorage(fileSystem)
  const founding = storage.recovered.baseConfiguration
  await storage.close()
  const files = await locateFiles({ fileSystem, directory: '/data', crc32 })
  const [to, from] = [files.identity.memberId, asMemberId(8)]
  const network = new MemoryNetwork(clock, random)
  const [leader, joiner] = [network.transport(from), network.transport(asMemberId(9))]
  const options = { clock, random, membership: { base, newest: null }, ownVersion: 2, position: null }
  const session = new RepairSession(files, network.transport(to), options)
  const heartbeat = (term: number) =>
    leader.send(
      to,
      'control',
      encodeMessage({ type: 'heartbeat', from, to, term: asTerm(term), commit: asIndex(0), round: 0, fresh: null, keepFrom: asIndex(0) }),
    )
  const onMessage = (_: unknown, bytes: Uint8Array) => {
    const message = isRepairMessage(bytes) ? null : decodeMessage(bytes)
    if (message?.type === 'heartbeatResponse') heartbeat(message.term)
    if (message?.type === 'readIndexRequest')
      leader.send(to, 'control', encodeMessage({ ...message, type: 'readIndexResponse', from, to, index: asIndex(1) }))
  }
  await Promise.all([session.start(), leader.start({ onMessage }), joiner.start({ onMessage() {} })])
  for (const peer of [leader, joiner]) peer.setPeers(founding.members)
  const fetched = { kind: 'fetched', from: 0, isDamaged: false, entries: [], values: new Uint8Array(0) } as const
  sendRepairMessage(joiner, to, { ...fetched, base: EMPTY })
  await clock.advanceAsync(250)
  heartbeat(1)
  return {
    founding,
    sendFounding: () => sendRepairMessage(leader, to, { ...fetched, base: founding }),
    async configurationAfter(rounds: number) {
      for (let round = 0; round < rounds; round++) {
        session.round()
        await clock.advanceAsync(250)
      }
      return session.resetPoint?.configuration
    },
  }
}

it('a member that has lost its base configuration waits for one that is not empty', async () => {
  const { founding, sendFounding, configurationAfter } = await startRepair(null)
  expect(await configurationAfter(10)).toBeUndefined()
  sendFounding()
  expect(await configurationAfter(1)).toEqual(founding)
})

it('a member takes an empty base configuration in the end, if no peer has another', async () => {
  const { configurationAfter } = await startRepair(null)
  expect(await configurationAfter(50)).toEqual(EMPTY)
})

it('a member that has joined keeps its own empty base configuration, without waiting', async () => {
  const { configurationAfter } = await startRepair(EMPTY)
  expect(await configurationAfter(10)).toEqual(EMPTY)
})
