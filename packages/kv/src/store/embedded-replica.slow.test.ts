import {
  asMemberId,
  crc32,
  DurableStorage,
  foundingConfiguration,
  ManualClock,
  MemoryFileSystem,
  MemoryNetwork,
  Replica,
  SeededRandom,
} from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { storeConformance } from '../conformance/key-value-store.js'
import { type EmbeddedReplica, EmbeddedStore } from './embedded-store.test-support.js'
import type { KvAnswer, KvQuery } from '../../../machine/src/model/kv-queries.js'
import { KvStateMachine } from '../../../machine/src/machine/kv-state-machine.js'
import { MAX_CLUSTER_VERSION } from '../../../machine/src/model/cluster-version.js'
import { encodeCommand } from '../../../machine/src/model/command.js'
import { MAX_COMMAND_BYTES } from '../../../machine/src/model/limits.js'
import type { CommandResult } from '../../../machine/src/model/result.js'

const id = asMemberId(1)
const member = { id, address: 'peer', clientAddress: '', name: '' }
const configuration = foundingConfiguration([member])

/** A one-member cluster with real consensus and storage, on an in-memory file system and virtual time. */
class OneMember {
  readonly clock = new ManualClock()
  readonly random = new SeededRandom(7)
  readonly fileSystem = new MemoryFileSystem()
  machine = new KvStateMachine()

  async open(): Promise<EmbeddedStore> {
    const storage = await DurableStorage.open({
      fileSystem: this.fileSystem,
      directory: 'data',
      identity: { clusterId: 1, memberId: id },
      initialConfiguration: configuration,
      crc32,
      segmentBytes: 64 * 1024,
    })
    this.machine = new KvStateMachine({ clock: this.clock })
    const network = new MemoryNetwork(this.clock, this.random.fork(), { minDelayMs: 1, maxDelayMs: 2 })
    const replica: Replica<CommandResult, KvQuery, KvAnswer> = await this.clock.settled(
      Replica.open({
        id,
        clock: this.clock,
        random: this.random.fork(),
        transport: network.transport(id),
        storage,
        stateMachine: this.machine,
        snapshots: { maxLogBytes: 8 * 1024, trailingEntries: 5 },
        limits: { maxCommandBytes: MAX_COMMAND_BYTES },
      }),
    )
    await this.clock.settled(replica.waitFor('is-leader'))
    await this.clock.settled(
      replica.propose(
        encodeCommand({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }),
      ),
    )
    const { watches } = this.machine
    const embedded: EmbeddedReplica = {
      watches,
      clusterVersion: () => this.machine.clusterVersion,
      propose: (command, call) => replica.propose(command, call),
      readWithAge: (query, call) => replica.readWithAge(query, call),
    }
    return new EmbeddedStore(embedded, { clock: this.clock, random: this.random.fork(), onClose: () => replica.close() })
  }
}

describe('the embedded store over a real replica', () => {
  it('keeps revisions, values and the state hash through restarts from snapshot and log', async () => {
    const cluster = new OneMember()
    let expected = ''
    for (let start = 0; start < 4; start++) {
      const store = await cluster.open()
      const tokens = Array.from({ length: 60 }, (_, at) => `<${start}.${at}>`)
      for (const token of tokens) {
        expected += token
        await cluster.clock.settled(store.append('log', token))
      }
      await cluster.clock.settled(Promise.all(tokens.map((token) => store.put(token, token))))
      expect((await cluster.clock.settled(store.get('log')))?.text()).toBe(expected)
      const revision = (await cluster.clock.settled(store.put('last', 'x'))).revision
      expect(revision).toBe(1 + (start + 1) * 121)
      const { stateHash, appliedIndex } = cluster.machine
      await cluster.clock.settled(store.close())
      const again = await cluster.open()
      expect((await cluster.clock.settled(again.get('log')))?.text()).toBe(expected)
      // Closing the store applied closeSession, and opening it the leader's epoch.
      expect(cluster.machine.appliedIndex).toBe(appliedIndex + 3)
      expect(cluster.machine.stateHash).not.toBe(stateHash)
      expect(cluster.machine.query({ type: 'stats' })).toMatchObject({ keys: (start + 1) * 60 + 2, sessions: 0, revision })
      await cluster.clock.settled(again.close())
    }
  })

  it('accepts a put of the maximum request size', async () => {
    const cluster = new OneMember()
    const store = await cluster.open()
    const value = new Uint8Array(1536 * 1024 - 1).fill(5)
    await cluster.clock.settled(store.put('k', value))
    expect((await cluster.clock.settled(store.get('k')))?.value.length).toBe(value.length)
    await cluster.clock.settled(store.close())
  })

  it.each(storeConformance().map((one) => [one.name, one] as const))('%s', async (_name, { run }) => {
    const cluster = new OneMember()
    const store = await cluster.open()
    await cluster.clock.settled(run(store))
    await cluster.clock.settled(store.close())
  })
})
