/** Serves a generated application, and tells when the work of a request has ended. */
import { once } from 'node:events'
import { get } from 'node:http'
import { text } from 'node:stream/consumers'
import { setImmediate as nextIteration } from 'node:timers/promises'

export async function iterations(count) {
  for (let passed = 0; passed < count; passed++) await nextIteration()
}

export async function listen(app) {
  await app.ready?.()
  const server = (app.server ?? app).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return server
}

/** Uses a new connection. Resolves to null if no response arrives, and has a `body` of null if that is truncated. */
export function send(server, path, options = {}) {
  return new Promise((resolve) => {
    const request = get({ host: '127.0.0.1', port: server.address().port, path, agent: false, ...options }, (response) => {
      const reading = text(response).catch(() => null)
      resolve(reading.then((body) => ({ status: response.statusCode, headers: response.headers, body })))
    })
    request.on('error', () => resolve(null))
  })
}

export class StoreCalls {
  #pending = new Set()

  /** Records the promises that these methods of a store return. */
  watch(store, names) {
    for (const name of names.filter((each) => each in store)) {
      const method = store[name].bind(store)
      store[name] = (...given) => {
        const call = method(...given)
        const end = () => this.#pending.delete(call)
        this.#pending.add(call)
        call.then(end, end)
        return call
      }
    }
    return store
  }

  /** Also waits for the calls that a library makes in the next event-loop iterations. */
  async ended() {
    do {
      await Promise.allSettled(this.#pending)
      await iterations(3)
    } while (this.#pending.size > 0)
  }
}
