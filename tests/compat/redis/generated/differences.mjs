/** Each way in which the adapters may differ from the Redis packages, as the manual states it. The code that allows one names its key. */
export const DIFFERENCES = {
  slack: ['adapters.md', 'a session can outlast its cookie by 1 % of its lifetime or a minute, whichever is less'],
  storedDate: ['adapters.md', "The cookie's stored date can be off by as much."],
  originalExpires: ['adapters.md', 'A renewal leaves the stored `originalExpires` alone'],
  unchanged: ['adapters.md', "A request that changes nothing never undoes another request's save or logout."],
  saveAlone: ['adapters.md', "In Express, `save` alone does not change a session's expiry."],
  slowRequest: ['adapters.md', 'In Fastify, saves it, as with `rolling: true` | Is kept.'],
  staysEnded: ['adapters.md', 'Stays ended, because it may have been logged out since. With `resave: true`, connect-redis stores it again'],
  belowZero: ['rate-limits.md', 'Giving a hit back never takes a count below zero.'],
  earlyRefusal: ['rate-limits.md', 'A client can be refused early'],
  approximate: ['rate-limits.md', 'Counts are approximate.'],
  lateReset: ['rate-limits.md', 'A reset reaches the blocks of other instances late.'],
}
