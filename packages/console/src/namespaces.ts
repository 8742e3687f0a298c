/** Lists queues across namespaces, which the member searches for. */
import { KeyPrefix, type QueueSummary, summarize } from '@balsa/kv/internal'
import { toText } from './bytes.js'
import type { Gateway } from './gateway.js'
import { transactOver } from './jobs.js'

export interface Namespaces {
  /** The empty name stands for the queues outside namespaces. */
  readonly names: readonly string[]
  /** False if the store is too large for a complete search. */
  readonly isComplete: boolean
}

export interface NamespacedQueue extends QueueSummary {
  readonly namespace: string
}

interface WireNamespaces {
  readonly namespaces?: readonly string[]
  readonly isComplete?: boolean
}

export const prefixOf = (namespace: string): KeyPrefix | null => (namespace === '' ? null : new KeyPrefix(namespace))

/** Returns the namespaces whose queues the user may read. One that is not UTF-8 is left out, because no URL or command can name it. */
export async function findNamespaces(gateway: Gateway): Promise<Namespaces> {
  const found = await gateway.call<WireNamespaces>('console/namespaces', {})
  const names = (found.namespaces ?? []).map((name) => toText(Uint8Array.fromBase64(name))).filter((name) => name !== null)
  return { names, isComplete: found.isComplete === true }
}

export interface QueuePage {
  readonly queues: readonly NamespacedQueue[]
  /** The queue with which the next page begins; null on the last page. */
  readonly next: NamespacedQueue | null
}

/** Returns `limit` queues and schedules of the namespaces, starting at `from`. */
export async function readQueues(
  gateway: Gateway,
  namespaces: readonly string[],
  limit: number,
  from: NamespacedQueue | null = null,
): Promise<QueuePage> {
  const queues: NamespacedQueue[] = []
  for (const namespace of namespaces.filter((name) => name >= (from?.namespace ?? '')).sort()) {
    const firstName = namespace === from?.namespace ? from.name : null
    const found = await summarize(transactOver(gateway), prefixOf(namespace), Date.now, limit + 1 - queues.length, firstName)
    queues.push(...found.map((queue) => ({ ...queue, namespace })))
  }
  return { queues: queues.slice(0, limit), next: queues[limit] ?? null }
}
