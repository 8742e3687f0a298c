import { adapterLinkOf, type StoreTiming } from '@balsa/kv/internal'

const UNKNOWN: StoreTiming = { deadlineMs: Number.POSITIVE_INFINITY, now: () => performance.now() }

/** A store that does not state its timing applies its deadline only once a call has reached it. */
export const timingOf = (view: object): StoreTiming => adapterLinkOf(view) ?? UNKNOWN
