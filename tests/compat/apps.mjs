// @ts-check
/** Installs the tarball into small projects that use common tools. Each writes, restarts and reads. `APPS=jest,pm2` selects some. */
import { packTarball } from '../support/tarball.mjs'
import { express } from './apps/express.mjs'
import { esbuild, jest, nft, pnpm, typescript } from './apps/loaders.mjs'
import { next } from './apps/next.mjs'
import { nodeCluster } from './apps/node-cluster.mjs'
import { pm2 } from './apps/pm2.mjs'
import { Project } from './apps/project.mjs'
import { scripts, testFiles } from './apps/side-by-side.mjs'
import { svelteKit } from './apps/svelte-kit.mjs'

const APPS = {
  jest,
  typescript,
  esbuild,
  nft,
  pnpm,
  next,
  pm2,
  express,
  cluster: nodeCluster,
  sveltekit: svelteKit,
  scripts,
  tests: testFiles,
}
const wanted = process.env['APPS']?.split(',') ?? Object.keys(APPS)

export const size = 1

export function prepare() {
  if (!wanted.every((name) => Object.hasOwn(APPS, name))) throw new Error(`APPS takes a list of: ${Object.keys(APPS).join()}`)
}

/** @param {import('./console.mjs').Context} context */
export async function run({ cluster, checks, directory }) {
  const tarball = await packTarball(directory)
  for (const [name, app] of Object.entries(APPS).filter(([one]) => wanted.includes(one))) {
    const project = new Project({ name, directory, tarball, checks, endpoints: cluster.endpoints })
    await app(project).catch((error) => checks.failed(name, error))
  }
}
