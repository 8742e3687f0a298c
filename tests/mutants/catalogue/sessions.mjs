// @ts-check
/** Bugs in the session adapters. */

const SESSIONS = ['packages/balsa/src/adapters/sessions.test.ts']
const HELD = ['packages/balsa/src/adapters/held-responses.test.ts']
const TIME_LEFT = ['packages/balsa/src/adapters/session-time-left.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const sessions = [
  {
    key: 'SA1',
    title: "a renewal overwrites another request's save or logout",
    patches: [['balsa/adapters/sessions', 'compare: [{ key, modRevision: version.modRevision }]', 'compare: []']],
    tests: SESSIONS,
  },
  {
    key: 'SA2',
    title: 'a renewal lengthens a lifetime that another request has shortened',
    patches: [['balsa/adapters/sessions', 'if (isShorter(this.lifetimeOf(sessionOf(current)), readLifetimeMs))', 'if (false)']],
    tests: SESSIONS,
  },
  {
    key: 'SA3',
    title: "the application's save of an unchanged session stores nothing",
    patches: [['balsa/adapters/sessions', ' && isOfLibrary()', '']],
    tests: SESSIONS,
  },
  {
    key: 'SA4',
    title: 'a slow request takes a logout for an expiry',
    patches: [['balsa/adapters/expired-sessions', '(await keys.get(id, { revision: seen.revision })) === null', 'true']],
    tests: SESSIONS,
  },
  {
    key: 'SA5',
    title: 'a slow request restores a session that another has restored, and that was then logged out',
    patches: [['balsa/adapters/expired-sessions', 'event.entry.version === 1', 'false']],
    tests: SESSIONS,
  },
  {
    key: 'SA6',
    title: 'a slow request restores a session on a cluster that does not record expiries',
    patches: [['balsa/adapters/expired-sessions', 'adapterLinkOf(keys)?.recordsExpiries?.() !== true', 'false']],
    tests: TIME_LEFT,
  },
  {
    key: 'SA7',
    title: 'a slow request restores its session over one that was stored meanwhile',
    patches: [['balsa/adapters/sessions', 'compare: [{ key, createRevision: 0 }]', 'compare: []']],
    tests: SESSIONS,
  },
  {
    key: 'SA8',
    title: "Fastify's store returns an ended session whose key was kept for a slow request",
    patches: [['balsa/fastify-session', '&& hasEnded(read)', '&& false']],
    tests: SESSIONS,
  },
  {
    key: 'SA9',
    title: 'a lifetime that has lost a millisecond counts as a change',
    patches: [['balsa/adapters/session-json', 'MAX_DRIFT_MS = 1000', 'MAX_DRIFT_MS = 0']],
    tests: SESSIONS,
  },
  {
    key: 'SA10',
    title: 'a change stores a session again whose fixed lifetime has ended',
    patches: [['balsa/adapters/sessions', 'write.mayCreate ? [timed] : []', '[timed]']],
    tests: SESSIONS,
  },
  {
    key: 'SA11',
    title: 'a late error loses a held response that has no body',
    patches: [['balsa/adapters/held-output', 'this.#output.writableCorked === 0', 'false']],
    tests: HELD,
  },
  {
    key: 'SA12',
    title: 'an aborted response is completed while its held bytes leave',
    patches: [['balsa/adapters/held-output', '(isDropping ||= this.#writes.size > 0)', 'false']],
    tests: HELD,
  },
]
