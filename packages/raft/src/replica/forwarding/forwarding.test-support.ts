import type { BalsaError } from '@balsa/util/internal'
import { replicaMessageType } from '../../wire/replica-messages.js'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

/** Starts three members with forwarding. `propose` runs on the follower `origin`, and resolves to the result or the error code. */
export async function forwardingCluster(options: Parameters<typeof TestReplicas.open>[1] = {}) {
  const cluster = await TestReplicas.open(3, { forwarding: true, ...options })
  const leader = await cluster.leader()
  await cluster.clock.advanceAsync(100)
  const origin = cluster.member((leader.id % 3) + 1)
  return {
    cluster,
    leader,
    origin,
    propose: (word: string, call = {}) =>
      origin.replica.propose(bytesOf(word), call).then(
        ({ result }) => result,
        (error: BalsaError) => error.code,
      ),
    /** Drops these messages until the returned function is called. */
    drop: (type: ReturnType<typeof replicaMessageType>) => cluster.network.addFilter(({ message }) => replicaMessageType(message) !== type),
  }
}
