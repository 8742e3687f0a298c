import { asIndex, asTerm, BalsaError, ManualClock, SeededRandom } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { KvStateMachine } from '../../../machine/src/machine/kv-state-machine.js'
import { MAX_CLUSTER_VERSION } from '../../../machine/src/model/cluster-version.js'
import { encodeCommand } from '../../../machine/src/model/command.js'
import { EmbeddedStore } from './embedded-store.test-support.js'

export const ROUND_TRIP_MS = 10

/** Two stores on one state machine. A request of `store` takes a round trip, and one of `rival` no time. */
export async function rivalStores(options: { maxCalls?: number; deadlineMs?: number; strictOrder?: boolean } = {}) {
  const clock = new ManualClock()
  const machine = new KvStateMachine()
  const apply = (command: Uint8Array) => {
    const entry = { index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs: Math.floor(clock.now()), command }
    const [result] = machine.applyAtOnce([entry])
    invariant(result !== undefined, 'a command has a result')
    return result
  }
  apply(encodeCommand({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }))
  const sleep = (ms: number) => new Promise<void>((resolve) => clock.setTimer(ms, resolve))
  const hidden = new Set<string>()
  const queries: string[] = []
  const proposals: Uint8Array[] = []
  const outage = { untilMs: 0 }
  const open = (delayMs: number) =>
    new EmbeddedStore(
      {
        async propose(command) {
          proposals.push(command)
          await sleep(delayMs)
          if (clock.now() < outage.untilMs) throw new BalsaError('NO_LEADER', 'scripted')
          return { result: apply(command) }
        },
        watches: machine.watches,
        async readWithAge(query) {
          await sleep(delayMs)
          const text = JSON.stringify(query, (_, value: unknown) =>
            value instanceof Uint8Array ? String.fromCharCode(...value) : typeof value === 'bigint' ? `${value}` : value,
          )
          queries.push(text)
          if ([...hidden].some((key) => text.includes(key))) throw new BalsaError('INVALID', 'scripted')
          return { answer: machine.query(query), ageMs: 0 }
        },
        clusterVersion: () => machine.clusterVersion,
      },
      { clock, random: new SeededRandom(delayMs), ...options },
    )
  const [store, rival] = [open(ROUND_TRIP_MS), open(0)]
  await clock.settled(Promise.all([store.put('warm', ''), rival.put('warm', '')]))

  const read = async (key = 'k') => (await clock.settled(rival.get(key)))?.text()
  return { clock, store, rival, read, sleep, hidden, queries, proposals, outage }
}
