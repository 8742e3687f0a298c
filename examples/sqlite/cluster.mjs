// Starts three members, and stops them on Ctrl-C.
import { spawn } from 'node:child_process'
import { join } from 'node:path'

if (process.versions.node.localeCompare('24.16.0', 'en', { numeric: true }) < 0) {
  console.error(`This example needs Node.js 24.16 or later for node:sqlite. This is ${process.versions.node}.`)
  process.exit(1)
}

for (const id of ['a', 'b', 'c']) {
  const member = spawn(process.execPath, [join(import.meta.dirname, 'server.mjs'), id], { stdio: 'inherit' })
  console.log(`${id} is process ${member.pid}`)
  member.on('exit', (code) => (process.exitCode ||= code))
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => member.kill())
}
