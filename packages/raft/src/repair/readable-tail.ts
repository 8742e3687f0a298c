/** Reads the intact entries of a corrupt log, even if the identity file or the snapshot is missing. Used only for salvage. */
import { homeOf } from '../log/identity-file.js'
import { BATCH_HEADER_BYTES, peekRecordBytes } from '../log/record.js'
import { isSegmentName } from '../log/segment.js'
import type { StoreOptions } from '../log/survey.js'
import { asMemberId, type Entry } from '../base/types.js'
import { locateFiles, type MemberFiles, nullIfDamaged } from './files.js'
import { intactRecord, salvageSegments } from './salvage.js'

/** Returns the consecutive entries after `index`. In a cluster, an unreadable record may have overwritten the last of them. */
export async function readableTail(store: StoreOptions, index: number): Promise<Entry[]> {
  const entries: Entry[] = []
  for await (const { bytes, batches } of salvageSegments(await findFiles(store))) {
    for (const { offset, bodyBytes } of batches) {
      const end = Math.min(bytes.length, offset + BATCH_HEADER_BYTES + bodyBytes)
      for (let at = offset + BATCH_HEADER_BYTES; at < end; at += peekRecordBytes(bytes, at) ?? end) {
        const record = intactRecord(bytes, at, store.crc32)?.record
        if (record?.type !== 'entry' || record.entry.index > index + entries.length + 1) continue
        entries.length = Math.max(0, record.entry.index - index - 1)
        if (record.entry.index > index) entries.push({ ...record.entry, payload: new Uint8Array(record.entry.payload) })
      }
    }
  }
  return entries
}

async function findFiles(store: StoreOptions): Promise<MemberFiles> {
  const { fileSystem, directory } = store
  const names = await fileSystem.list(directory)
  const located = names.includes('identity') ? await locateFiles(store).catch(nullIfDamaged) : null
  if (located !== null) return located
  const homes = names.flatMap((name) => /^store-(\d+)$/.exec(name)?.[1] ?? []).map(Number)
  const home = names.some(isSegmentName) ? 0 : Math.max(0, ...homes)
  const identity = { clusterId: 0, memberId: asMemberId(1), incarnation: 0, home }
  return { ...store, identity, home: homeOf(directory, home), logDirectory: homeOf(directory, home) }
}
