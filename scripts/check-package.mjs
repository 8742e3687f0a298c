// @ts-check
/** `npm run check:package`: publint and arethetypeswrong on the tarball. Needs a build. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { run, tool } from './processes.mjs'
import { packTarball } from './tarball.mjs'

/** One of each shape that bundle.mjs generates, because each takes seconds. `npm run compat -- apps` compiles against all of them. */
const ENTRIES = ['.', './keyv', './raft', './proto/grpc-code']

const directory = mkdtempSync(join(tmpdir(), 'balsa-package-'))
try {
  const tarball = await packTarball(directory)
  const commands = [
    [tool('publint'), 'run', '--strict', tarball],
    [tool('attw'), tarball, '--no-definitely-typed', '--format', 'table-flipped', '--entrypoints', ...ENTRIES],
  ]
  for (const command of commands) if ((await run(command, { show: true, deadlineMs: 280_000 })).exitCode !== 0) process.exitCode = 1
} finally {
  rmSync(directory, { recursive: true })
}
