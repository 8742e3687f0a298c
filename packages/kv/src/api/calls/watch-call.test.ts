/** Other watch tests: watching.slow.test.ts in `client` covers broken connections, and conformance/key-value-store.ts the rest. */
import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import type { StoreEvent } from '../../../../machine/src/model/key-record.js'
import type { StoreBackend, WatchHandlers } from './backend.js'
import { toWatchRequest } from './selection.js'
import { WatchCall } from './watch-call.js'

it('reports no progress between the events of one transaction', async () => {
  const attempts: WatchHandlers[] = []
  const watch: StoreBackend['watch'] = (_request, _credit, handlers) => {
    attempts.push(handlers)
    return { credit: () => undefined, cancel: () => undefined, silent: () => 0 }
  }
  const environment = { clock: new ManualClock(), backend: { watch } as StoreBackend, silenceMs: Number.POSITIVE_INFINITY }
  const call = new WatchCall(environment, toWatchRequest('k', {}), { progress: true, signal: undefined, onEnd: () => undefined })
  call.begin()
  const event: StoreEvent = { type: 'delete', key: Uint8Array.of(107), record: null, previous: null, revision: 2 }
  const send = (position: number, more: boolean, ...events: StoreEvent[]) => attempts[0]?.onEvents({ revision: 2, position, more, events })
  send(1, false)
  send(1, true, event)
  send(1, false)
  send(2, false, event)
  send(2, false)
  const seen: unknown[] = []
  while (seen.length < 4) seen.push((await call.next()).value?.type)
  expect(seen).toEqual(['progress', 'delete', 'delete', 'progress'])
})
