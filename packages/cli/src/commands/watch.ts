import { spawn } from 'node:child_process'
import type { WatchEvent, WatchOptions } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { escapeControl } from '@balsa/server/internal'
import { displayBytes, type Encoding, type EncodingFlags, encodingOf, jsonBytes } from '../bytes.js'
import { entryJson } from '../entries.js'
import { notStarted } from '../guarded-process.js'
import { untilInterrupted } from '../interrupt.js'
import { EXIT, type Io } from '../io.js'
import { type CommonFlags, type CommonOptions, commonOptions } from '../options.js'
import { jsonLine, tabbed } from '../output.js'
import { type SelectionFlags, selectionOf, wholeNumber } from '../selection.js'
import { withStore, withWarnings } from '../store.js'
import { UsageError } from '../text.js'

export interface WatchFlags extends CommonFlags, EncodingFlags, SelectionFlags {
  readonly rev?: string
  readonly prev?: boolean
  readonly only?: string
  readonly limit?: string
}

/** The largest value to pass in the environment. Linux refuses to start a program with a variable of 128 KiB or more. */
const MAX_VARIABLE_BYTES = 64 * 1024

type Change = Exclude<WatchEvent, { readonly type: 'progress' }>

/** Prints each change, or runs the command for it, in order. Ends on SIGINT or after `--limit` events. */
export async function watch(keyText: string, command: readonly string[], flags: WatchFlags, io: Io): Promise<number> {
  const options = commonOptions(flags, io)
  const encoding = encodingOf(flags)
  const selection = selectionOf(keyText, flags, encoding)
  const how = watchOptions(flags)
  const limit = wholeNumber(flags.limit, '--limit') ?? Number.POSITIVE_INFINITY
  return withStore(withWarnings(options, io), (store) =>
    untilInterrupted(async (signal) => {
      let seen = 0
      try {
        // A watch retries forever, so first check that any member is reachable. Read from the watched range, since the user may have no
        // permission for other keys.
        await store.entries(selection, { consistency: 'stale', keysOnly: true, limit: 1, signal })[Symbol.asyncIterator]().next()
        for await (const event of store.watch(selection, { ...how, signal })) {
          if (event.type === 'progress') continue
          if (command.length === 0) await io.out(shown(event, encoding, options))
          else {
            const code = await run(command, event, encoding, io, signal)
            if (code !== null) return code
          }
          seen += 1
          if (seen >= limit || !io.hasReader()) break
        }
      } catch (error) {
        if (!(signal.aborted && error instanceof BalsaError && error.code === 'ABORTED')) throw error
      }
      return EXIT.ok
    }),
  )
}

function watchOptions({ rev, prev, only }: WatchFlags): WatchOptions {
  if (only !== undefined && only !== 'puts' && only !== 'deletes')
    throw new UsageError(`--only must be puts or deletes, not ${JSON.stringify(only)}`)
  const fromRevision = wholeNumber(rev, '--rev')
  return {
    previous: prev ?? false,
    ...(only === undefined ? {} : { only }),
    ...(fromRevision === undefined ? {} : { fromRevision }),
  }
}

/** Formats an event as one line, in every output format. */
function shown(event: Change, encoding: Encoding, { output }: CommonOptions): string {
  const previous = event.previous === null ? null : entryJson(event.previous, encoding)
  if (output === 'json') {
    const { text, encoding: keyEncoding } = jsonBytes(event.key, encoding)
    const entry = event.type === 'put' ? entryJson(event.entry, encoding) : { key: text, keyEncoding }
    return jsonLine({ type: event.type, revision: event.revision, ...entry, previous })
  }
  const before = event.previous === null ? [] : [displayBytes(event.previous.value, encoding)]
  const now = event.type === 'put' ? displayBytes(event.entry.value, encoding) : '-'
  return tabbed([[String(event.revision), event.type, displayBytes(event.key, encoding), now, ...before]], '')
}

/**
 * Runs the command with the event in its environment and the new value on standard input. A failure is printed, and the watch continues.
 * Returns an exit code only if the program cannot be started, which ends the watch.
 */
async function run(
  [program = '', ...args]: readonly string[],
  event: Change,
  encoding: Encoding,
  io: Io,
  stop: AbortSignal,
): Promise<number | null> {
  const value = event.type === 'put' ? event.entry.value : new Uint8Array(0)
  const shownValue = displayBytes(value, encoding)
  const environment = {
    BALSA_WATCH_TYPE: event.type,
    BALSA_WATCH_KEY: displayBytes(event.key, encoding),
    BALSA_WATCH_VALUE: Buffer.byteLength(shownValue) > MAX_VARIABLE_BYTES ? undefined : shownValue,
    BALSA_WATCH_REVISION: String(event.revision),
  }
  const { text, code } = await new Promise<{ readonly text: string | null; readonly code: number | null }>((resolve) => {
    const child = spawn(program, args, { stdio: ['pipe', 'inherit', 'inherit'], env: { ...io.environment, ...environment } })
    // Only SIGTERM is forwarded: the terminal has already sent Ctrl-C to the child.
    const forwardSignal = (): boolean => stop.reason === 'SIGTERM' && child.kill('SIGTERM')
    stop.addEventListener('abort', forwardSignal)
    child.once('close', () => stop.removeEventListener('abort', forwardSignal))
    // Ignore EPIPE: the command need not read its input.
    child.stdin.on('error', () => undefined)
    child.stdin.end(value)
    child.once('error', (error) => resolve(notStarted(program, error)))
    child.once('exit', (exitCode, signal) => {
      const failure = signal ?? `exit code ${exitCode}`
      resolve({ text: exitCode === 0 ? null : `revision ${event.revision}: ${program}: ${failure}`, code: null })
    })
  })
  if (text !== null) io.err(`balsactl watch: ${escapeControl(text)}\n`)
  return code
}
