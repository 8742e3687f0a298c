export { deliveredBytes } from './events.js'
export { WatchHub } from './hub.js'
export type { GuardedWatcher, WatchDelivery, Watches, WatchRequest } from './types.js'
export type { StoreEvent } from '../model/key-record.js'
