import { NodeClock } from '@balsa/host'
import type { LeaseInfo } from '@balsa/kv'
import { messageOf } from '@balsa/util/internal'
import { escapeControl } from '@balsa/server/internal'
import { displayBytes, jsonBytes } from '../bytes.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { formatLease, parseLease } from '../leases.js'
import { type CommonFlags, type CommonOptions, commonOptions, readTtl } from '../options.js'
import { json, jsonLine, listing, table, tabbed } from '../output.js'
import { withStore } from '../store.js'
import { untilInterrupted } from '../interrupt.js'
import { exitCodeOf } from '../text.js'

export interface KeepAliveFlags extends CommonFlags {
  readonly once?: boolean
}

const MAX_CONCURRENT_REQUESTS = 64

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)}s`

export async function grant(ttlText: string, flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const ttlMs = readTtl(ttlText, 'TTL')
  const granted = await withStore(options, (store) => store.grantLease(ttlMs))
  const { id, ...rest } = granted
  if (options.output === 'json') await io.out(json({ lease: formatLease(id), ...rest }))
  else if (options.output === 'table')
    await io.out(table([{ title: 'LEASE' }, { title: 'TTL', right: true }], [[formatLease(id), seconds(granted.ttlMs)]]))
  else await io.out(`${formatLease(id)}\n`)
  return EXIT.ok
}

export async function revoke(leaseText: string, flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const id = parseLease(leaseText)
  const { count, revision } = await withStore(options, (store) => store.revokeLease(id))
  if (options.output === 'json') await io.out(json({ lease: formatLease(id), deletedKeys: count, revision }))
  else await io.out(`revoked, ${count} ${count === 1 ? 'key' : 'keys'} deleted\n`)
  return EXIT.ok
}

const RETRY_MS = 500

/** Renews the lease three times per TTL until it is gone or the user interrupts. Retries while the cluster is unavailable. */
export async function keepAlive(leaseText: string, flags: KeepAliveFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const id = parseLease(leaseText)
  return withStore(options, (store) =>
    untilInterrupted(async (signal) => {
      for (let hasRenewed = false; ;) {
        let nextMs = RETRY_MS
        try {
          const { ttlMs } = await store.keepLeaseAlive(id, { signal })
          await io.out(options.output === 'json' ? jsonLine({ lease: formatLease(id), ttlMs }) : `kept alive for ${seconds(ttlMs)}\n`)
          hasRenewed = true
          nextMs = ttlMs / 3
        } catch (error) {
          if (signal.aborted) return EXIT.ok
          // Retry only after one renewal has succeeded, so that a wrong endpoint is reported.
          if (!hasRenewed || !isTransient(error)) throw error
          io.err(`balsactl lease keep-alive: ${escapeControl(messageOf(error))}; trying again\n`)
        }
        if (flags.once === true || !io.hasReader() || !(await pause(nextMs, signal))) return EXIT.ok
      }
    }),
  )
}

/** Whether the error may be transient. The lease can outlive a failed renewal, so a retry is worthwhile. */
function isTransient(error: unknown): boolean {
  const code = exitCodeOf(error)
  return code === EXIT.unreachable || code === EXIT.unknown
}

/** Sleeps for `ms`, and resolves with false if interrupted. A plain setTimeout would fire at once for delays over 24 days. */
function pause(ms: number, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const onAbort = (): void => {
      timer.cancel()
      resolve(false)
    }
    const timer = new NodeClock().setTimer(ms, () => {
      signal.removeEventListener('abort', onAbort)
      resolve(true)
    })
    signal.addEventListener('abort', onAbort, { once: true })
    if (signal.aborted) onAbort()
  })
}

export async function list(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const leases = await withStore(options, async (store) => {
    const ids = await store.leases()
    const found: LeaseInfo[] = []
    for (let at = 0; at < ids.length; at += MAX_CONCURRENT_REQUESTS) {
      const infos = await Promise.all(ids.slice(at, at + MAX_CONCURRENT_REQUESTS).map((id) => store.leaseInfo(id, { keys: true })))
      // A lease may have expired since it was listed.
      for (const info of infos) if (info !== null) found.push(info)
    }
    return found
  })
  await printLeases(leases, options, io)
  return EXIT.ok
}

export async function info(leaseText: string, flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const id = parseLease(leaseText)
  const found = await withStore(options, (store) => store.leaseInfo(id, { keys: true }))
  if (found === null) {
    io.err(`balsactl lease info: lease ${formatLease(id)} not found\n`)
    return EXIT.notFound
  }
  if (options.output === 'json') {
    await io.out(json(leaseJson(found)))
    return EXIT.ok
  }
  await printLeases([found], options, io)
  await io.out(tabbed(found.keys.map((key) => [displayBytes(key, 'text')])))
  return EXIT.ok
}

function leaseJson({ id, ttlMs, remainingMs, keys }: LeaseInfo): object {
  const shown = keys.map((key) => {
    const { text, encoding } = jsonBytes(key, 'text')
    return { key: text, keyEncoding: encoding }
  })
  return { lease: formatLease(id), ttlMs, remainingMs, keys: shown }
}

async function printLeases(leases: readonly LeaseInfo[], { output }: CommonOptions, io: Io): Promise<void> {
  const rows = leases.map(({ id, ttlMs, remainingMs, keys }) => [
    formatLease(id),
    seconds(ttlMs),
    seconds(remainingMs),
    String(keys.length),
  ])
  const right = true
  const columns = [{ title: 'LEASE' }, { title: 'TTL', right }, { title: 'REMAINING', right }, { title: 'KEYS', right }]
  await io.out(listing(output, columns, rows, leases.map(leaseJson)))
}
