/** Gives a case a queue of its own on one of the two systems, and closes what the case has opened. */
import { until } from '../../support/local-cluster.mjs'

export const eventually = (condition) => until(condition, { what: String(condition), timeoutMs: 60_000 })

/** Returns a handler that records its payloads in `runs`, and waits until `finish` is called or the job is aborted. */
export function heldHandler() {
  const runs = []
  const gate = {}
  const finished = new Promise((resolve) => (gate.finish = resolve))
  function handler({ data, signal }) {
    runs.push(data)
    return new Promise((resolve, reject) => {
      void finished.then(resolve)
      signal?.addEventListener('abort', () => reject(new Error('aborted')))
    })
  }
  return { runs, handler, finish: () => gate.finish() }
}

export async function onBullmq({ library, directory, name, connection }, scenario) {
  const queue = new library.Queue(name, { connection })
  const workers = []
  function work(handler, options = {}) {
    workers.push(new library.Worker(name, handler, { connection, ...options }))
    return workers.at(-1)
  }
  const drained = () => eventually(async () => (await queue.count()) + (await queue.getActiveCount()) === 0)
  try {
    return await scenario({ library, directory, name, connection, queue, work, drained })
  } finally {
    await Promise.all(workers.map((worker) => worker.close(true)))
    await queue.close()
  }
}

export async function onBalsa({ root, endpoints, name }, scenario) {
  const namespace = root.namespace(`${name}/`)
  const workers = []
  const track = (worker) => workers[workers.push(worker) - 1]
  function queueOf(queueName, options) {
    const queue = namespace.queue(queueName, options)
    return { ...queue, work: (handler, given) => track(queue.work(handler, { onError: () => undefined, ...given })) }
  }
  const own = { queue: queueOf, cron: (...given) => track(namespace.cron(...given)) }
  const store = new Proxy(namespace, { get: (_, key) => own[key] ?? namespace[key].bind(namespace) })
  const isEmpty = ({ waiting, running }) => waiting + running === 0
  const drained = (queueName = 'q') => eventually(() => namespace.queue(queueName).counts().then(isEmpty))
  try {
    return await scenario({ store, endpoints, name, queue: queueOf('q'), drained })
  } finally {
    await Promise.all(workers.map((worker) => worker.close({ graceMs: 0 })))
  }
}
