import type { KeyValue, KeyValueStore } from '@balsa/kv'
import { isKeyLease } from '@balsa/machine/internal'
import { type Encoding, type EncodingFlags, encodingOf } from '../bytes.js'
import { entryJson } from '../entries.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { jsonLine } from '../output.js'
import { isRange, type SelectionFlags, selectionOf } from '../selection.js'
import { withStatusLine } from '../status-line.js'
import { withStore } from '../store.js'
import { UsageError } from '../text.js'

const BATCH_ENTRIES = 256
const BATCH_BYTES = 1024 * 1024

/** Streams keys as JSON Lines, all at one revision. */
export async function exportKeys(key: string | undefined, flags: CommonFlags & EncodingFlags & SelectionFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const encoding = encodingOf(flags)
  if (key !== undefined && !isRange(flags))
    throw new UsageError('KEY needs --prefix, --from or --to. To write a file, run: balsactl export > FILE')
  if (key === undefined && isRange(flags)) throw new UsageError('--prefix, --from and --to need a KEY')
  const selection = key === undefined ? { prefix: '' } : selectionOf(key, flags, encoding)
  await withStore(options, (store) =>
    withStatusLine(io, 'exporting', async (inner, report) => {
      const batch: KeyValue[] = []
      let [count, bytes] = [0, 0]
      for await (const entry of store.entries(selection)) {
        count++
        bytes += entry.value.length
        if (batch.push(entry) < BATCH_ENTRIES && bytes < BATCH_BYTES) continue
        await inner.out(await linesOf(store, batch.splice(0), encoding))
        if (!io.hasReader()) return
        report(`${count} keys`)
        bytes = 0
      }
      await inner.out(await linesOf(store, batch, encoding))
    }),
  )
  return EXIT.ok
}

async function linesOf(store: KeyValueStore, entries: readonly KeyValue[], encoding: Encoding): Promise<string> {
  const leases = [...new Set(entries.map(({ lease }) => lease))].filter((lease) => lease !== 0n)
  const expiryOf = async (lease: bigint) => {
    const askedAtMs = Date.now()
    const remainingMs = Math.ceil((await store.leaseInfo(lease))?.remainingMs ?? 0)
    // An expiring key's time also runs while it is in the file. The holder of any other lease gets its remaining time to come back.
    const expiresAt = isKeyLease(lease) ? new Date(askedAtMs + remainingMs).toISOString() : undefined
    // If a lease has expired since the exported revision, export its keys with the minimum TTL of 1 ms.
    return [lease, { ttlMs: Math.max(1, remainingMs), expiresAt }] as const
  }
  const expiries = new Map(await Promise.all(leases.map(expiryOf)))
  return entries.map((entry) => jsonLine({ ...entryJson(entry, encoding), ...expiries.get(entry.lease) })).join('')
}
