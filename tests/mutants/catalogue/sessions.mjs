// @ts-check
/** Bugs in the session adapters. */

const SESSIONS = ['packages/adapters/src/sessions.slow.test.ts']
const WRAPPED = ['packages/adapters/src/wrapped-store.slow.test.ts']
const HELD = ['packages/adapters/src/held-responses.slow.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const sessions = [
  {
    key: 'SA1',
    title: "a renewal overwrites another request's save or logout",
    patches: [['adapters/session-expiry', 'compare: [{ key, modRevision: current.modRevision }]', 'compare: []']],
    tests: SESSIONS,
  },
  {
    key: 'SA2',
    title: 'a renewal lengthens a lifetime that another request has shortened',
    patches: [['adapters/session-expiry', 'isShorter(lifetimeOf(stored, rules.ttlMs), readLifetimeMs)', 'false']],
    tests: SESSIONS,
  },
  {
    key: 'SA3',
    title: "a wrapper's save undoes a logout",
    patches: [['adapters/sessions', 'compare: [{ key: TOMBSTONES + key, version: 0 }]', 'compare: []']],
    tests: WRAPPED,
  },
  {
    key: 'SA4',
    title: 'the save of an expired session reports success',
    patches: [['adapters/sessions', 'if (save.isOfRequest && (await', 'if (save.isOfRequest || (await']],
    tests: SESSIONS,
  },
  {
    key: 'SA5',
    title: "Fastify's key expires during a slow request",
    patches: [['adapters/session-expiry', 'MAX_GRACE_MS = 600_000', 'MAX_GRACE_MS = 0']],
    tests: SESSIONS,
  },
  {
    key: 'SA6',
    title: "Fastify's store returns an ended session whose key was kept for a slow request",
    patches: [['adapters/fastify-session', '|| isPastItsDate(read)', '']],
    tests: SESSIONS,
  },
  {
    key: 'SA7',
    title: 'a lifetime that has lost a millisecond counts as a change',
    patches: [['adapters/session-json', 'MAX_DRIFT_MS = 1000', 'MAX_DRIFT_MS = 0']],
    tests: SESSIONS,
  },
  {
    key: 'SA8',
    title: 'a change stores a session again that has ended',
    patches: [['adapters/sessions', 'origin || condition ? []', 'condition ? []']],
    tests: SESSIONS,
  },
  {
    key: 'SA9',
    title: 'a late error loses a held response that has no body',
    patches: [['adapters/held-output', '!isCorked &&', 'false &&']],
    tests: HELD,
  },
  {
    key: 'SA10',
    title: 'an aborted response is completed while its held bytes leave',
    patches: [['adapters/held-output', '(isDropping ||= this.#writes.size > 0)', 'false']],
    tests: HELD,
  },
]
