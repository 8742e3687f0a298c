/** Creates the adapters of one server, and makes its first clients wait until it has joined the others. */
import { setTimeout as sleep } from 'node:timers/promises'
import { openAdapter } from './adapter.js'
import type { SocketInstance } from './instance.js'
import { localAdapterOf, type SocketNamespace } from './local-adapter.js'
import type { SocketAdapter } from './types.js'

/** After this long, a server without a store serves its own clients. */
const MAX_START_MS = 10_000

export function adaptersOf(server: object, instance: SocketInstance): (namespace: SocketNamespace) => SocketAdapter {
  const LocalAdapter = localAdapterOf(server)
  let starting: Promise<void> | undefined
  let hasStarted = false
  const start = async (): Promise<void> => {
    await Promise.race([Promise.allSettled([instance.joining]), sleep(MAX_START_MS, undefined, { ref: false })])
    hasStarted = true
  }
  return (namespace) => {
    const adapter = openAdapter(LocalAdapter, instance, namespace)
    starting ??= start()
    // A client that connected sooner would miss broadcasts, and other servers would not find it.
    if (!hasStarted) namespace.use((_, next) => (hasStarted ? next() : void starting?.then(() => process.nextTick(next))))
    return adapter
  }
}
