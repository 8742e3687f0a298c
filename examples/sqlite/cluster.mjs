// Starts three hosts, and stops them on Ctrl-C.
import { spawn } from 'node:child_process'
import { join } from 'node:path'

const ports = (process.env.HTTP_PORTS ?? '8001,8002,8003').split(',')
for (const [at, id] of ['a', 'b', 'c'].entries()) {
  const host = spawn(process.execPath, [join(import.meta.dirname, 'server.mjs'), id, ports[at]], { stdio: 'inherit' })
  console.log(`${id} is process ${host.pid}`)
  host.on('exit', (code) => (process.exitCode ||= code))
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => host.kill())
}
