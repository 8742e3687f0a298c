import { EXIT, main } from '@balsa/cli/internal'

const { stdout, stderr } = process

// A closed pipe (`balsactl get big | head -1`) is not an error. The command continues, so its exit code still reports any failure.
let hasReader = true
stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') return
  // Any other error, such as a full disk under `> file`, leaves the output incomplete, so the command fails.
  stderr.write(`balsactl: the output cannot be written: ${error.message}\n`)
  process.exit(EXIT.failed)
})
stderr.on('error', () => undefined)

// The bundle is CommonJS, which has no top-level await. A command that never settles must not exit with 0.
process.exitCode = EXIT.failed
void main(process.argv.slice(2), {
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
}).then((code) => (process.exitCode = code))
