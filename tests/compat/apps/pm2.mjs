// @ts-check
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { equal } from '../checks.mjs'
import { firstResponse, request, underLoad } from './project.mjs'

/** @param {import('./project.mjs').Project} project */
export async function pm2(project) {
  await project.install('pm2@7.0.4')
  await project.writeSharedStore()
  // Create this file, or the first pm2 command checks for updates.
  project.write('.pm2/touch', '')
  const command = (/** @type {string[]} */ ...args) => project.run([project.bin('pm2'), ...args])
  const port = project.ports.get('3001')
  /** @param {string[]} args @param {number} size */
  const change = (args, size) =>
    project.check(`${args.join(' ')}, under load, fails no request and leaves ${size} online`, async () => {
      await underLoad(
        () => port,
        () => command(...args),
      )
      const workers = JSON.parse(await command('jlist'))
      equal(workers.length, size)
      for (const { pm2_env: worker } of workers) equal([worker.status, readFileSync(worker.pm_err_log_path, 'utf8')], ['online', ''])
    })
  try {
    await project.check('three workers share one count', async () => {
      await command('start', 'ecosystem.config.cjs')
      for (let count = 1; count <= 6; count++) equal((await firstResponse(port, '/')).text, String(count))
    })
    await change(['reload', 'app'], 3)
    await project.check('a connection that pm2 passes to a stopping worker gets its response', async () => {
      const [first, ...others] = JSON.parse(await command('jlist'))
      // A reloaded worker goes to the end of the rotation, so the next connection is the first worker's.
      for (const { pm_id: id } of others) await command('reload', String(id))
      // When pm2 resumes, it accepts the connection before it learns of the stop.
      const daemon = Number(readFileSync(join(project.env.PM2_HOME, 'pm2.pid'), 'utf8'))
      process.kill(daemon, 'SIGSTOP')
      const response = request(port, '/')
      await sleep(500)
      process.kill(first.pid, 'SIGINT')
      await sleep(3000)
      process.kill(daemon, 'SIGCONT')
      equal((await response).status, 200)
    })
    for (const size of [5, 3, 1]) await change(['scale', 'app', String(size)], size)
    await change(['reload', 'app'], 1)
    await project.check('the count survives a stop of all workers', async () => {
      const count = Number((await request(port, '/')).text)
      await command('delete', 'app')
      await command('start', 'ecosystem.config.cjs')
      equal((await firstResponse(port, '/')).text, String(count + 1))
    })
  } finally {
    // Ends only the daemon of this project's PM2_HOME.
    await command('kill')
  }
}
