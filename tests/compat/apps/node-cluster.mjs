// @ts-check
import { codeOf } from '../../docs/blocks.mjs'
import { until } from '../../support/local-cluster.mjs'
import { equal } from '../checks.mjs'
import { firstResponse } from './project.mjs'

/** @param {number} pid */
function hasEnded(pid) {
  try {
    return !process.kill(pid, 0)
  } catch {
    return true
  }
}

/** @param {import('./project.mjs').Project} project */
export async function nodeCluster(project) {
  await project.install('express@5.3.0', 'express-session@1.19.0', 'express-rate-limit@8.7.6')
  await project.writeRecipe(codeOf('docs/recipes/express.md#commonjs-and-nodecluster', 'js'))
  const primary = project.start(['primary.cjs'], { SESSION_SECRET: 's'.repeat(32) })
  const pids = new Set()
  let [cookie, count] = ['', 0]
  const visit = async () => {
    const { headers, text } = await firstResponse(project.ports.get('3001'), '/', { cookie })
    const { visits, pid } = JSON.parse(text)
    cookie = headers.get('set-cookie')?.split(';')[0] ?? cookie
    equal(visits, ++count)
    pids.add(pid)
    return pids.size === 4
  }
  const visitAll = () => until(visit, { what: 'a response from each worker', timeoutMs: 120_000, intervalMs: 100 })
  await project.check('four CommonJS workers share a session from their first request', visitAll)
  await project.check('each worker is replaced after kill -9, and the session loses no visit', async () => {
    for (const pid of [...pids]) {
      process.kill(pid, 'SIGKILL')
      await until(() => hasEnded(pid), { what: 'the end of the worker' })
      pids.delete(pid)
      await visitAll()
    }
  })
  await project.check('SIGTERM ends all workers', async () => equal(await primary.end('SIGTERM'), 0))
}
