// @ts-check
import { readFileSync } from 'node:fs'
import { codeOf } from '../../docs/blocks.mjs'
import { equal } from '../checks.mjs'
import { firstResponse, request } from './project.mjs'

/** @param {import('./project.mjs').Project} project */
export async function pm2(project) {
  await project.install('pm2@7.0.4')
  await project.writeRecipe(codeOf('docs/recipes/pm2.md', 'js'))
  // Create this file, or the first pm2 command checks for updates.
  project.write('.pm2/touch', '')
  const command = (/** @type {string[]} */ ...args) => project.run([project.bin('pm2'), ...args])
  const port = project.ports.get('3001')
  let count = 0
  const visitAll = async (send = request) => {
    for (let worker = 0; worker < 3; worker++) equal((await send(port, '/')).text, String(++count))
  }
  try {
    await project.check('three workers share one count', async () => {
      await command('start', 'ecosystem.config.cjs')
      await visitAll(firstResponse)
    })
    await project.check('a reload under load fails no request and no worker', async () => {
      let isReloading = true
      const load = async () => {
        while (isReloading) await visitAll()
      }
      await Promise.all([load(), command('reload', 'app').finally(() => (isReloading = false))])
      await visitAll()
      for (const { pm2_env: worker } of JSON.parse(await command('jlist'))) {
        equal([worker.status, worker.restart_time], ['online', 1])
        equal(readFileSync(worker.pm_err_log_path, 'utf8').match(/.*LOCKED.*/), null)
      }
    })
    await project.check('the count survives a stop of all workers', async () => {
      await command('delete', 'app')
      await command('start', 'ecosystem.config.cjs')
      await visitAll(firstResponse)
    })
  } finally {
    // Ends only the daemon of this project's PM2_HOME.
    await command('kill')
  }
}
