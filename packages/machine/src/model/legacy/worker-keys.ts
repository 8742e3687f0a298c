/** Logs of cluster version 8 do not mark the puts of workers. The state machine then recognizes them by their keys. */
import { keyToString } from '../../backend/byte-string.js'

const QUEUE_PREFIX = /_jobs\/1\/[^/]+\/(?=(?:todo|working|line|worker|session\/worker)\/)/

/** The length of the queue's prefix in a key that workers write, or undefined for any other key. */
export function unmarkedQueueBytes(key: Uint8Array): number | undefined {
  const match = QUEUE_PREFIX.exec(keyToString(key))
  return match === null ? undefined : match.index + match[0].length
}
