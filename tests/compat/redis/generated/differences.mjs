/** Each way in which the adapters may differ from the Redis packages, as the manual states it. The code that allows one names its key. */
export const DIFFERENCES = {
  slack: ['adapters.md', 'A session ends within a second of its cookie'],
  storedDate: ['adapters.md', 'Its stored date can be off by as much.'],
  originalExpires: ['adapters.md', 'A renewal leaves the stored `originalExpires` alone'],
  lateRenewal: ['adapters.md', 'Renewals are sent within a second after their responses'],
  unchanged: ['adapters.md', "A request that changes nothing never undoes another request's save."],
  saveAlone: ['adapters.md', "In Express, `save` alone does not change a session's expiry."],
  outlasted: ['adapters.md', 'A stream that is cut or outlasts `maxAge` neither renews nor ends it.'],
  slowRequest: ['adapters.md', 'Fastify keeps a session through a request that saves it'],
  keptTooLong: ['adapters.md', 'A change to an older session object fails'],
  staysEnded: ['adapters.md', 'A session that has ended is never stored again'],
  failedSave: ['adapters.md', 'If a change cannot be stored, Express responds with 503'],
  belowZero: ['adapters.md', 'Giving a hit back never takes a count below zero.'],
  earlyRefusal: ['adapters.md', 'A client can be refused early'],
  approximate: ['adapters.md', 'Counts are approximate.'],
  lateReset: ['adapters.md', 'A reset reaches the blocks of other instances late.'],
}
