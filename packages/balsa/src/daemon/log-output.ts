import type { Writable } from 'node:stream'

/** Of lines that wait for a reader who does not read. */
const MOST_WAITING_BYTES = 1024 * 1024

/**
 * Writes lines of the log, and drops those that would only pile up in the heap: a member must neither wait for its log's reader nor die of
 * him. `onDropped` is told how many they were when he reads again.
 */
export function logOutput(
  stream: Pick<Writable, 'write' | 'writableLength' | 'once'>,
  onDropped: (lines: number) => void,
): (line: string) => void {
  let dropped = 0
  return (line) => {
    if (stream.writableLength <= MOST_WAITING_BYTES) return void stream.write(line)
    if (dropped++ > 0) return
    stream.once('drain', () => {
      const lines = dropped
      dropped = 0
      onDropped(lines)
    })
  }
}
