import { isOwnKey, keyToString } from '@balsa/machine/internal'
import type { KeyValue } from '../store-types.js'

/** Whether a key belongs to a queue, a schedule, a channel, a lock or an election. JSON views do not list these. */
export const isInternal = (entry: KeyValue): boolean => isOwnKey(keyToString(entry.key), entry.lease, () => entry.value)
