/**
 * The writes with which a queue's worker registers, and claims and releases jobs. A full store accepts them as it accepts deletes, because
 * workers free its space, and without claims two of them would run the same job. They add a few small keys for each job or worker.
 * kv/libraries/jobs/layout.ts describes the keys.
 */
import type { Random } from '@balsa/raft'
import { keyToString } from '../backend/byte-string.js'
import { drawMarkedLease, hasMark } from './lease-ids.js'

const WORKER_KEY = /_jobs\/1\/[^/]+\/(?:todo|working|line|worker|session\/worker)\//
const WORKER_LEASE_MARK = 0x2ba16n

export const isWorkerKey = (key: Uint8Array): boolean => WORKER_KEY.test(keyToString(key))

export const drawWorkerLease = (random: Random): bigint => drawMarkedLease(WORKER_LEASE_MARK, random)

export const isWorkerLease = (id: bigint): boolean => hasMark(id, WORKER_LEASE_MARK)
