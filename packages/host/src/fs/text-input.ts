/**
 * Reads the files and streams that a person may have saved or typed: UTF-8, with or without a byte order mark. Other bytes are refused,
 * because a replacement character would silently change a password or a key. Errors never quote the input, which may be secret.
 */
import { readFileSync } from 'node:fs'
import { BalsaError } from '@balsa/raft'

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

const DEFAULT_MAX_LENGTH = 256 * 1024 * 1024

const notText = (source: string): BalsaError =>
  new BalsaError('INVALID', `cannot read ${source}: it is not UTF-8 text`, { hint: 'Save it as UTF-8.' })

/** Returns a function that decodes one input. `stream` says that more bytes may follow. */
function decoderOf(source: string): (bytes: Uint8Array | undefined, options?: { stream: true }) => string {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  return (bytes, options) => {
    let text: string
    try {
      text = decoder.decode(bytes, options)
    } catch {
      throw notText(source)
    }
    if (text.includes('\0')) throw notText(source)
    return text
  }
}

async function* decodeChunks(input: Chunks, source: string): AsyncGenerator<string> {
  const decode = decoderOf(source)
  for await (const chunk of input) yield decode(chunk, { stream: true })
  yield decode(undefined)
}

const withLineFeeds = (text: string): string => text.replace(/\r\n?/g, '\n')

/**
 * Reads a file, and turns CRLF and CR into LF. File system errors such as ENOENT pass through unchanged.
 * @throws INVALID if it is not UTF-8 text.
 */
export const readTextFile = (path: string): string => withLineFeeds(decoderOf(path)(readFileSync(path)))

/**
 * Reads a stream to its end, like {@link readTextFile}. `source` names it in errors, for example "standard input".
 * @throws TOO_LARGE as soon as the text exceeds `maxLength` characters.
 */
export async function readText(input: Chunks, source: string, maxLength = DEFAULT_MAX_LENGTH): Promise<string> {
  let text = ''
  for await (const part of decodeChunks(input, source)) {
    text += part
    if (text.length > maxLength) throw new BalsaError('TOO_LARGE', `cannot read ${source}: it is longer than ${maxLength} characters`)
  }
  return withLineFeeds(text)
}

/**
 * Yields the lines of a stream without their endings, in bounded memory. `node:readline` has no limit on a line, and newer releases of
 * it also end one at U+2028, which a JSON string may hold.
 * @throws TOO_LARGE as soon as a line exceeds `maxLength` characters.
 */
export async function* readLines(input: Chunks, source: string, maxLength: number): AsyncGenerator<string, void> {
  let line = ''
  for await (const part of decodeChunks(input, source)) {
    for (const text of part.split(/(?<=\n)/)) {
      line += text
      if (line.length > maxLength) throw new BalsaError('TOO_LARGE', `cannot read ${source}: a line is longer than ${maxLength} characters`)
      if (!text.endsWith('\n')) continue
      yield* linesOf(line)
      line = ''
    }
  }
  if (line !== '') yield* linesOf(line)
}

const linesOf = (text: string): string[] => withLineFeeds(text).replace(/\n$/, '').split('\n')
