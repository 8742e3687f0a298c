import { hostname } from 'node:os'
import type { Held, KeyValueStore } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { escapeControl } from '@balsa/server/internal'
import { exitCodeOfSignal, runGuarded, Signals } from '../guarded-process.js'
import { EXIT, type Io } from '../io.js'
import { type CommonFlags, commonOptions, readDuration } from '../options.js'
import { withStore, withWarnings } from '../store.js'
import { UsageError } from '../text.js'

export interface HoldFlags extends CommonFlags {
  readonly ttl?: string
  readonly wait?: string
}

export interface ElectFlags extends HoldFlags {
  readonly value?: string
  readonly listen?: boolean
}

interface HoldOptions {
  readonly ttlMs: number
  readonly waitMs?: number
  readonly signal: AbortSignal
}

/** A lock or leadership to acquire, and the command to run while holding it. */
interface Work {
  /** The balsactl subcommand, for messages. */
  readonly subcommand: string
  readonly name: string
  readonly command: readonly string[]
  readonly acquire: (store: KeyValueStore, options: HoldOptions) => Promise<Held>
}

/**
 * The time between SIGTERM and SIGKILL, as a fraction of the TTL. The lock's abort signal fires a tenth of the TTL before the lease can
 * expire, so the command is dead before the next holder starts.
 */
const KILL_SHARE = 1 / 20
const DEFAULT_TTL = '10s'
const MIN_TTL = '1s'

export function lock(name: string, command: readonly string[], flags: HoldFlags, io: Io): Promise<number> {
  const acquire: Work['acquire'] = (store, options) => store.lock(name, { ...options, value: whoami() })
  return hold({ subcommand: 'lock', name, command, acquire }, flags, io)
}

export function elect(name: string, command: readonly string[], flags: ElectFlags, io: Io): Promise<number> {
  if (flags.listen === true && command.length > 0) throw new UsageError('--listen cannot be combined with a command')
  if (flags.listen === true) return listen(name, flags, io)
  const acquire: Work['acquire'] = (store, options) => store.election(name).campaign(flags.value ?? whoami(), options)
  return hold({ subcommand: 'elect', name, command, acquire }, flags, io)
}

/** Parses --wait. 0 means to acquire only if the lock is free. */
const readWait = (text: string): number => (/^0(?:ms|s|m|h)?$/.test(text) ? 0 : readDuration(text, '--wait'))

const whoami = (): string => `${hostname()}/${process.pid}`

function holdOptions(flags: HoldFlags, signal: AbortSignal): HoldOptions {
  const ttlMs = readDuration(flags.ttl ?? DEFAULT_TTL, '--ttl', MIN_TTL)
  return { ttlMs, signal, ...(flags.wait === undefined ? {} : { waitMs: readWait(flags.wait) }) }
}

/**
 * Throws if the cluster is unreachable. This is checked first because waiting for the lock may have no deadline. It reads a key under the
 * lock's prefix, since the user may have no permission for other keys.
 */
async function requireReachable(store: KeyValueStore, name: string, signal: AbortSignal): Promise<void> {
  await store.get(`${name}/`, { signal })
}

async function hold(work: Work, flags: HoldFlags, io: Io): Promise<number> {
  const { name } = work
  const waiting = new AbortController()
  const options = holdOptions(flags, waiting.signal)
  const common = commonOptions(flags, io)
  const signals = new Signals(() => waiting.abort())
  try {
    return await withStore(withWarnings(common, io), async (store) => {
      await requireReachable(store, name, waiting.signal)
      const held = await acquired(store, options, work, io)
      return held === null ? EXIT.unreachable : runWhileHeld(held, work, options.ttlMs, signals, io)
    })
  } catch (error) {
    if (signals.received === null) throw error
    return exitCodeOfSignal(signals.received)
  } finally {
    signals.close()
  }
}

/** Acquires the lock or leadership. If --wait expires, prints the current holder and returns null. */
async function acquired(store: KeyValueStore, options: HoldOptions, { subcommand, name, acquire }: Work, io: Io): Promise<Held | null> {
  try {
    return await acquire(store, options)
  } catch (error) {
    if (!(error instanceof BalsaError && error.code === 'DEADLINE' && options.waitMs !== undefined)) throw error
    const holder = await store.election(name).leader()
    const by = holder === null ? '' : `, held by ${escapeControl(holder.text())}`
    io.err(`balsactl ${subcommand}: DEADLINE: ${error.message}${by}\nNext: balsactl get --prefix ${escapeControl(name)}/\n`)
    return null
  }
}

async function runWhileHeld(held: Held, { subcommand, command }: Work, ttlMs: number, signals: Signals, io: Io): Promise<number> {
  try {
    const key = Buffer.from(held.key).toString('utf8')
    if (command.length === 0) await io.out(`${escapeControl(key)}\n`)
    const code = await runGuarded({
      command,
      atTerminal: process.stdin.isTTY === true,
      environment: { ...io.environment, BALSA_LOCK_KEY: key, BALSA_FENCING_TOKEN: String(held.fencingToken) },
      signal: held.signal,
      killAfterMs: ttlMs * KILL_SHARE,
      signals,
      onStartError: (text) => io.err(`balsactl ${subcommand}: ${escapeControl(text)}\n`),
    })
    if (held.isHeld) return code
    const { reason } = held.signal
    const why = reason instanceof BalsaError ? `${reason.code}: ${escapeControl(reason.message)}` : 'LEASE_LOST: the lease ended'
    io.err(`balsactl ${subcommand}: ${why}${command.length === 0 ? '' : '; the command was terminated'}\n`)
    return EXIT.failed
  } finally {
    await held.release()
  }
}

/** Prints each new leader until the process receives a signal. */
async function listen(name: string, flags: ElectFlags, io: Io): Promise<number> {
  const controller = new AbortController()
  const common = commonOptions(flags, io)
  const signals = new Signals(() => controller.abort())
  try {
    return await withStore(withWarnings(common, io), async (store) => {
      await requireReachable(store, name, controller.signal)
      for await (const leader of store.election(name).observe({ signal: controller.signal })) {
        await io.out(`${leader === null ? '' : escapeControl(leader.text())}\n`)
        if (!io.hasReader()) break
      }
      return EXIT.ok
    })
  } finally {
    signals.close()
  }
}
