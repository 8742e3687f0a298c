// @ts-check
import { until } from '../../support/local-cluster.mjs'
import { pickPort } from '../../support/ports.mjs'
import { equal } from '../checks.mjs'
import { firstResponse, request, serving } from './project.mjs'

const ROUTE = `import '../../mail.mjs'
import { edition, store } from '../../store.mjs'
export const GET = async () => new Response(edition + ' ' + ((await store.get('count'))?.text() ?? 0))
export async function POST() {
  const count = await store.increment('count')
  await store.queue('mail').add('mail-' + count)
  return new Response(String(count))
}`

/** @param {import('./project.mjs').Project} project */
export async function svelteKit(project) {
  project.write('package.json', '{ "private": true, "type": "module" }')
  await project.install('@sveltejs/kit@3.7.1', '@sveltejs/vite-plugin-svelte@7.5.0', 'svelte@5.66.0', 'vite@8.4.6')
  await project.writeSharedStore()
  project.edit('store.mjs', 'export const', "export const edition = 'first'\nexport const")
  project.write('vite.config.js', "import { sveltekit } from '@sveltejs/kit/vite'\nexport default { plugins: [sveltekit()] }")
  project.write('src/app.html', '<html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>')
  project.write('src/routes/+server.js', ROUTE)
  const port = await pickPort()
  const server = project.start([project.bin('vite'), 'dev', '--host', '127.0.0.1', '--port', String(port)])
  const post = async () => (await firstResponse(port, '/', { method: 'POST' })).text
  await serving(server, 'SIGKILL', async () => {
    await project.check("an edit of the store's module keeps the data, and only the new worker runs jobs", async () => {
      equal(await post(), '1')
      await server.until('sending mail-1', 120_000)
      project.edit('mail.mjs', 'sending', 'posting')
      project.edit('store.mjs', 'first', 'second')
      await until(async () => (await request(port, '/')).text === 'second 1', { what: 'the hot reload', timeoutMs: 120_000 })
      for (let left = 10; left > 0; left--) await server.until(`posting mail-${await post()}`)
    })
    await project.check('a build beside the server', async () => {
      await project.run([process.execPath, project.bin('vite'), 'build'])
      equal(await post(), '12')
    })
  })
}
