import { appendFileSync, closeSync, constants, openSync } from 'node:fs'
import type { Writable } from 'node:stream'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import type { ServerConfig } from '@balsa/server/internal'
import { LogRotator } from './log-rotator.js'

/** The most log output to buffer for a slow reader. */
const MAX_BUFFERED_BYTES = 1024 * 1024

/**
 * Returns a function that writes log lines, and drops them while the buffer is full. A slow reader must neither block the member nor
 * exhaust its heap. `onDropped` receives the number of dropped lines when the stream drains.
 */
export function logOutput(
  stream: Pick<Writable, 'write' | 'writableLength' | 'once'>,
  onDropped: (lines: number) => void,
): (line: string) => void {
  let dropped = 0
  return (line) => {
    if (stream.writableLength <= MAX_BUFFERED_BYTES) return void stream.write(line)
    if (dropped++ > 0) return
    stream.once('drain', () => {
      const lines = dropped
      dropped = 0
      onDropped(lines)
    })
  }
}

export interface LogTarget {
  readonly write: (line: string) => void
  /** Reopens log files after a rotation. */
  readonly reopen?: () => void
}

/** Matches the --log-outputs names that mean standard error. Under systemd, standard error goes to the journal. */
const STANDARD_ERROR = /^(?:default|systemd\/journal|(?:\/dev\/)?stderr)$/

/** Combines the targets of --log-outputs into one. Throws CONFIG if a file cannot be opened. */
export function openLogTargets(
  names: readonly string[],
  onDropped: (lines: number) => void,
  rotation?: ServerConfig['logRotation'],
): Required<LogTarget> {
  const distinct = new Set(
    names.length === 0 ? ['stderr'] : names.map((name) => name.replace(STANDARD_ERROR, 'stderr').replace(/^\/dev\/(?=stdout$)/, '')),
  )
  const targets = [...distinct].map(
    (name): LogTarget =>
      name === 'stderr' || name === 'stdout'
        ? { write: logOutput(process[name], onDropped) }
        : logFile(name, onDropped, rotation && new LogRotator(name, rotation)),
  )
  return {
    write: (line) => {
      for (const target of targets) target.write(line)
    },
    reopen: () => {
      for (const target of targets) target.reopen?.()
    },
  }
}

/** Logs to a file synchronously, so that the last line before an exit is kept. A full disk drops lines but does not stop the member. */
function logFile(path: string, onDropped: (lines: number) => void, rotator?: LogRotator): LogTarget {
  const open = (): number => openSync(path, constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK, 0o640)
  let descriptor: number | null
  let dropped = 0
  try {
    descriptor = open()
  } catch (cause) {
    throw new BalsaError('CONFIG', `--log-outputs: cannot open ${path}: ${messageOf(cause)}`, { cause })
  }
  const reopen = (): void => {
    if (descriptor !== null) closeSync(descriptor)
    descriptor = null
  }
  return {
    write: (line) => {
      try {
        if (rotator?.rotateBefore(line, (descriptor ??= open())) === true) reopen()
        appendFileSync((descriptor ??= open()), line)
        if (dropped > 0) setImmediate(onDropped, dropped)
        dropped = 0
      } catch {
        dropped++
      }
    },
    reopen,
  }
}
