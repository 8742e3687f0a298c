/** Lists queues across namespaces, which the member searches for. */
import { KeyPrefix, type QueueSummary, summarize } from '@balsa/kv/internal'
import { fromBase64, toText } from './bytes.js'
import { type Gateway, Refused } from './gateway.js'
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

/** `balsactl console` can move an open page to a member of an earlier release, which cannot search. */
function unlessMissing(error: unknown): WireNamespaces {
  if (error instanceof Refused && error.status === 404) return { namespaces: [''], isComplete: true }
  throw error
}

export const prefixOf = (namespace: string): KeyPrefix | null => (namespace === '' ? null : new KeyPrefix(namespace))

/** Returns the namespaces whose queues the user may read. One that is not UTF-8 is left out, because no URL or command can name it. */
export async function findNamespaces(gateway: Gateway): Promise<Namespaces> {
  const found = await gateway.call<WireNamespaces>('console/namespaces', {}).catch(unlessMissing)
  const names = (found.namespaces ?? []).map((name) => toText(fromBase64(name))).filter((name) => name !== null)
  return { names, isComplete: found.isComplete === true }
}

/** Returns the first `limit` queues and schedules of the namespaces. */
export async function readQueues(gateway: Gateway, namespaces: readonly string[], limit: number): Promise<NamespacedQueue[]> {
  const queues: NamespacedQueue[] = []
  for (const namespace of namespaces) {
    const found = await summarize(transactOver(gateway), prefixOf(namespace), Date.now, limit - queues.length)
    queues.push(...found.map((queue) => ({ ...queue, namespace })))
  }
  return queues
}
