// @ts-check
import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../support/local-cluster.mjs'
import { pickPort } from '../../support/ports.mjs'
import { equal, includes } from '../checks.mjs'
import { firstResponse, request, serving } from './project.mjs'

/** @typedef {import('./project.mjs').Project} Project */

const BUILDS = [
  { name: 'turbopack', flags: [], config: {} },
  { name: 'webpack', flags: ['--webpack'], config: {} },
  { name: 'external', flags: [], config: { serverExternalPackages: ['balsa'] } },
]

const PAGE = `import { connection } from 'next/server'
import { store } from '../store.mjs'
export default async function Page() {
  await connection()
  return <p>{'Count: ' + ((await store.get('count'))?.text() ?? 0)}</p>
}`
const ROUTE = `import { store } from '../../store.mjs'
export const POST = async () => Response.json(await store.increment('count'))`

/** A preload that blocks the Next.js development server's update check, which no setting turns off. */
const NO_UPDATE_CHECK = `const { fetch } = globalThis
globalThis.fetch = (url, ...rest) => (String(url).startsWith('https:') ? Promise.reject(new Error('offline')) : fetch(url, ...rest))`

/** @param {Project} project */
export async function next(project) {
  await project.install('next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1', 'tailwindcss@4.3.7', '@tailwindcss/postcss@4.3.7')
  await project.writeSharedStore()
  project.write('app/page.js', PAGE)
  project.write('app/count/route.js', ROUTE)
  project.write('app/layout.js', `import './style.css'\nexport default ({ children }) => <html><body>{children}</body></html>`)
  project.write('app/style.css', `@import 'tailwindcss';`)
  project.write('postcss.config.mjs', `export default { plugins: ['@tailwindcss/postcss'] }`)
  project.write('offline.cjs', NO_UPDATE_CHECK)
  const port = await pickPort()
  const envOf = (/** @type {string} */ name) => ({
    DATA_DIR: join(project.setup.directory, `next-data-${name}`),
    HOSTNAME: '127.0.0.1',
    PORT: String(port),
    NODE_OPTIONS: `--require ${JSON.stringify(join(project.cwd, 'offline.cjs'))}`,
  })

  await project.check('development, with Tailwind, data inside the project, a hot reload and a restart', async () => {
    const start = () => project.start([project.bin('next'), 'dev', '--hostname', '127.0.0.1'], { ...envOf('dev'), DATA_DIR: './data' })
    await serving(start(), 'SIGTERM', async () => {
      await counts(port, 0)
      project.edit('store.mjs', 'export const', 'export let')
      project.edit('app/page.js', 'Count', 'Edited Count')
      await until(async () => (await request(port, '/')).text.includes('Edited'), { what: 'the hot reload', timeoutMs: 120_000 })
      await counts(port, 1)
    })
    await serving(start(), 'SIGTERM', () => counts(port, 2))
  })

  // The production builds need neither Tailwind nor the data of development.
  project.edit('app/layout.js', `import './style.css'`, '')
  for (const name of ['postcss.config.mjs', 'data']) rmSync(join(project.cwd, name), { recursive: true, force: true })
  for (const { name, flags, config } of BUILDS) {
    await project.check(`standalone output (${name})`, async () => {
      project.write('next.config.js', `module.exports = ${JSON.stringify({ output: 'standalone', ...config })}`)
      const build = project.start([project.bin('next'), 'build', ...flags], envOf(name))
      if ((await build.ended) !== 0 || /warning/i.test(build.out + build.err)) throw new Error(build.out + build.err)
      // Move the output, so that it cannot use the project's node_modules.
      const deployed = join(project.setup.directory, `next-${name}`)
      renameSync(join(project.cwd, '.next/standalone'), deployed)
      for (const before of [0, 1])
        await serving(project.start([join(deployed, 'server.js')], envOf(name)), 'SIGKILL', () => counts(port, before))
    })
  }
}

/** Checks that the page and the route share one store. @param {number} port @param {number} before */
async function counts(port, before) {
  includes((await firstResponse(port, '/')).text, `Count: ${before}`)
  equal((await request(port, '/count', { method: 'POST' })).text, String(before + 1))
  includes((await request(port, '/')).text, `Count: ${before + 1}`)
}
