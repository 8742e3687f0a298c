import { EXIT } from '../cli/io.js'
import { main } from '../cli/main.js'

const { stdout, stderr } = process

// A reader that has had enough (`balsactl get big | head -1`) is no error, as for every other tool in a pipe. Nor does it make a success
// of what has failed: the command goes on to its exit code.
let hasReader = true
stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') return
  // A full disk below `> file`: what is in the file is not all.
  stderr.write(`balsactl: the output cannot be written: ${error.message}\n`)
  process.exit(EXIT.failed)
})
stderr.on('error', () => undefined)

process.exitCode = await main(process.argv.slice(2), {
  environment: process.env,
  stdin: process.stdin,
  stdoutIsTerminal: stdout.isTTY === true,
  stderrIsTerminal: stderr.isTTY === true,
  columns: stdout.columns || stderr.columns || 80,
  out: async (bytes) => {
    if (hasReader) hasReader = await new Promise((resolve) => stdout.write(bytes, (error) => resolve(!error)))
  },
  hasReader: () => hasReader,
  err: (text) => void stderr.write(text),
})
