/** Converts stored records to the public {@link JobInfo}. A record is null if another program has overwritten it. */
import type { DeadRecord, JobRecord, Token } from './layout.js'
import type { JobInfo } from './types.js'

/** `token` is empty unless the job is the first of its line. */
export function infoOf(id: string, record: JobRecord | null, token: Token): JobInfo<unknown> {
  const { addedMs = 0, dueMs = addedMs, group = null, data } = record ?? {}
  const { failures = 0, crashes = 0, error = null, retryMs = dueMs } = (token.job ?? id) === id ? token : {}
  const state = token.worker === undefined ? 'waiting' : 'running'
  return { id, state, data, group, addedAtMs: addedMs, atMs: token.startedMs ?? retryMs, failures, crashes, error }
}

export const deadInfo = (id: string, record: DeadRecord | null): JobInfo<unknown> => ({
  ...infoOf(id, record, record ?? {}),
  state: 'dead',
  atMs: record?.diedMs ?? 0,
})
