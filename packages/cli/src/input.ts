import { createReadStream } from 'node:fs'
import type { Readable } from 'node:stream'
import { readLines, readText } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { UsageError } from './text.js'

/** How messages refer to a FILE argument. */
export const sourceName = (file: string): string => (file === '-' ? 'standard input' : file)

async function* chunksOf(file: string, stdin: Readable): AsyncGenerator<Uint8Array> {
  for await (const chunk of (file === '-' ? stdin : createReadStream(file)) as AsyncIterable<Uint8Array | string>)
    yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk
}

function unreadable(file: string, error: unknown): UsageError {
  if (!(error instanceof BalsaError)) return new UsageError(`${sourceName(file)} cannot be read: ${messageOf(error)}`)
  return new UsageError(error.hint === undefined ? error.message : `${error.message}. ${error.hint}`)
}

/** The text of a file, or of standard input for `-`. Throws UsageError. */
export async function inputText(file: string, stdin: Readable, maxLength?: number): Promise<string> {
  try {
    return await readText(chunksOf(file, stdin), sourceName(file), maxLength)
  } catch (error) {
    throw unreadable(file, error)
  }
}

/** Like `inputText`, but yields one line at a time. */
export async function* inputLines(file: string, stdin: Readable, maxLength: number): AsyncGenerator<string, void> {
  try {
    yield* readLines(chunksOf(file, stdin), sourceName(file), maxLength)
  } catch (error) {
    throw unreadable(file, error)
  }
}
