/** The entry point of the thread that runs an embedded cluster member. */
import { type MessagePort, workerData } from 'node:worker_threads'
import { serveMember } from './serve-member.js'

serveMember(workerData as MessagePort)
