// @ts-check
/**
 * Runs the manual's commands for Docker Compose and Kubernetes on the shipped files. The shop is built from the tarball, and goes through
 * releases, mistakes and disasters under load. `CONTAINERS_PART=shop`, `balsad` or `kubernetes` runs only that part.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { codeOf } from '../docs/blocks.mjs'
import { BALSAD } from '../support/local-cluster.mjs'
import { packTarball } from '../support/tarball.mjs'
import { installed } from './checks.mjs'
import { runBalsad } from './containers/balsad.mjs'
import { importBaseImage, installForImage, prepareBaseImage } from './containers/base-image.mjs'
import { Engine, installEngine } from './containers/engine.mjs'
import { applyManifests } from './containers/manifests.mjs'
import { Shop } from './containers/shop.mjs'
import { SHOP_STEPS } from './containers/shop-steps.mjs'
import { preferCondaForge } from './programs.mjs'

/** @typedef {{ engine: Engine, checks: import('./checks.mjs').Checks, directory: string }} Context */

/** Asks the runner for no cluster, because this suite starts its own members. */
export const size = 0

export async function prepare() {
  await installed('curl', ['curl'])
  await installEngine()
  await prepareBaseImage()
  await preferCondaForge('kube-apiserver', 'kubernetes-server', 'kube-apiserver')
  await preferCondaForge('kubectl', 'kubernetes-client', 'kubectl')
}

/** @param {Pick<Context, 'checks' | 'directory'>} context */
export async function run({ checks, directory }) {
  const parts = { shop: runShop, balsad: runBalsad, kubernetes: runKubernetes }
  const chosen = Object.entries(parts).filter(([name]) => name === (process.env['CONTAINERS_PART'] ?? name))
  assert.notEqual(chosen.length, 0, `CONTAINERS_PART must be one of ${Object.keys(parts).join(', ')}`)
  const engine = await Engine.start(directory)
  try {
    for (const [name, part] of chosen) await part({ engine, checks, directory }).catch((error) => checks.failed(name, error))
  } finally {
    await engine.stop()
  }
}

/** @param {Context} context */
async function runShop({ engine, checks, directory }) {
  const cwd = join(directory, 'shop')
  mkdirSync(cwd)
  await packTarball(cwd)
  await installForImage(cwd, `${codeOf('docs/tutorial.md', 'sh', 0)}npm ci --omit=dev`)
  await importBaseImage(engine)
  const shell = engine.shell(cwd, { BALSA_SECRET: randomBytes(32).toString('hex'), CLUSTER_TOKEN: 'production' })
  try {
    // Build one service first, so that the other three find its layers in the cache.
    await shell.run(`docker compose build a\n${codeOf('docs/tutorial.md#a-deploy', 'sh')}`)
    const shop = await Shop.open(shell)
    await checks.check('the shop starts, and no container keeps the setting of the first start', async () => {
      assert.doesNotMatch(await shell.run('docker inspect $(docker compose ps --quiet)'), /JOIN=false/)
      await shop.audit()
    })
    const failures = checks.failures
    for (const [what, step] of SHOP_STEPS) {
      await checks.check(what, () => step(shop).then(() => shop.audit()))
      if (checks.failures > failures) throw new Error('the remaining steps need a healthy shop')
    }
  } catch (error) {
    const unusual = `grep -v -e 'incoming request' -e 'request completed' -e 'mail sent' | tail -n 15 | cut -c -600`
    const logs = `docker ps --all; for id in $(docker ps --all --format '{{.Names}}'); do echo "--- $id"; docker logs $id 2>&1 | ${unusual}; done`
    process.stdout.write((await shell.attempt(logs)).out)
    throw error
  } finally {
    await shell.attempt('docker compose down --remove-orphans --timeout 0')
  }
}

/** @param {Context} context */
const runKubernetes = ({ engine, checks, directory }) => applyManifests(engine, directory, BALSAD, checks)
