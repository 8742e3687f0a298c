/** The limit on an application's watches. Those of locks, jobs and mirrors are exempt, so that a leak of watches does not stop them. */
import { BalsaError } from '@balsa/raft'
import type { WatchOptions } from '../store-types.js'
import { LIBRARY } from './option-symbols.js'

/** A member serves this many watches on one connection of the native protocol. */
export const MAX_WATCHES = 20_000

/** Marks the options of a watch that one of Balsa's libraries opens. */
export const forLibrary = (options: WatchOptions): WatchOptions => Object.assign({ [LIBRARY]: true }, options)

export const isForLibrary = (options: WatchOptions): boolean => LIBRARY in options

export const tooManyWatches = (limit: number): BalsaError =>
  new BalsaError('OVERLOADED', `this client has ${limit} open watches and subscriptions, which is the limit`, {
    hint: 'End those that are no longer needed, watch one prefix instead of many keys, or connect a second client.',
  })
