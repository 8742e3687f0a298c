// @ts-check
/** Interrupts `cancel` on a real server after each of its requests. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Layout, QueueManager } from '@balsa/kv/internal'
import { until } from './local-cluster.mjs'

const DAY_MS = 86_400_000
const GROUP = { group: 'g' }

/**
 * Requires that a removed job is aborted, and that the next one of its group starts.
 * @param {import('balsa').Store} caller @param {import('balsa').Store} worker runs the jobs, and may be of another release
 */
export async function survivesInterruptedCancel(caller, worker) {
  for (const state of ['delayed', 'retrying', 'running']) {
    const queue = worker.queue(`cancel-${state}`, { backoffMs: DAY_MS })
    /** @type {unknown[]} */
    const events = []
    const running = queue.work(
      async ({ data, signal }) => {
        events.push(data)
        if (data === 'retrying') throw new Error('later')
        if (data === 'running') await once(signal, 'abort').then(() => events.push(/** @type {{ code: string }} */ (signal.reason).code))
      },
      { onError: () => {} },
    )
    const { id } = await queue.add(state, { ...GROUP, delayMs: state === 'delayed' ? DAY_MS : 0 })
    await queue.add('next', GROUP)
    const isAtRest = async () => state === 'delayed' || events.includes('running') || (await queue.get(id))?.failures === 1
    await until(isAtRest, { what: `the ${state} job` })

    // Each call gets one request further, so the last one ends with the deletion.
    for (let requests = 1; (await queue.get(id)) !== null; requests++) {
      assert.ok(requests < 10, 'cancel does not remove the job')
      let left = requests
      /** @type {import('@balsa/kv/internal').Transact} */
      const transact = (transaction) => (left-- > 0 ? caller.transaction(transaction) : Promise.reject(new Error('killed')))
      await new QueueManager(transact, new Layout(queue.name, null), Date.now)
        .cancel(id)
        .catch((error) => assert.equal(error.message, 'killed'))
    }
    await until(() => events.includes('next'), { what: `the job behind the ${state} one` })
    assert.deepEqual(events, { delayed: ['next'], retrying: ['retrying', 'next'], running: ['running', 'ABORTED', 'next'] }[state])
    await running.close()
  }
}
