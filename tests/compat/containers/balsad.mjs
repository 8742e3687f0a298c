// @ts-check
/** Runs the manual's commands on deploy/compose.yaml, in a copy of the repository. Then the members lose their volumes. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../../scripts/processes.mjs'
import { codeOf } from '../../docs/blocks.mjs'
import { BALSACTL } from '../../support/local-cluster.mjs'
import { packTarball } from '../../support/tarball.mjs'
import { importBaseImage, installForImage } from './base-image.mjs'
import { eventually } from './shop.mjs'

/** @typedef {import('./engine.mjs').Shell} Shell */

const PORTS = { n1: 2379, n2: 2479, n3: 2579 }
const DEFINE_BALSACTL = `balsactl() { '${process.execPath}' '${BALSACTL}' "$@"; }`

/** @param {Shell} shell @param {number} port @param {string} command */
const balsactl = (shell, port, command) => shell.run(`${DEFINE_BALSACTL}\nbalsactl --endpoints 127.0.0.1:${port} --timeout 30s ${command}`)

/** @param {Shell} shell @param {string} name */
const logOf = (shell, name) => shell.run(`docker compose logs ${name} 2>&1`)

/** @param {Shell} shell */
async function start(shell) {
  // Build one service first, so that the other two find its layers in the cache. Only BuildKit reads Dockerfile.dockerignore.
  await shell.run('cp Dockerfile.dockerignore ../.dockerignore; docker compose build n1')
  assert.match(await shell.run(`cd ..\n${DEFINE_BALSACTL}\n${codeOf('docs/deployment.md#docker-compose', 'sh')}`), /\tleader/)
  assert.doesNotMatch(await shell.run('cat .env; docker inspect $(docker compose ps --quiet)'), /CLUSTER_STATE=new/)
}

/** @param {Shell} shell */
async function recreate(shell) {
  for (const port of Object.values(PORTS)) await balsactl(shell, port, `append ports ${port},`)
  await shell.run('docker compose down; docker compose up --wait')
  for (const port of Object.values(PORTS)) assert.equal(await balsactl(shell, port, 'get ports'), '2379,2479,2579,\n')
}

/** @param {Shell} shell */
async function missVolume(shell) {
  await shell.run(`docker compose rm --stop --force n1; sed 's|:/var/lib/balsa"|:/data"|' compose.yaml > mistake.yaml`)
  assert.notEqual((await shell.attempt('docker compose --file mistake.yaml up --wait n1')).code, 0)
  assert.match(await logOf(shell, 'n1'), /DISK_REPLACED/)
  await balsactl(shell, PORTS.n2, 'put meanwhile written')
  await shell.run('docker compose up --wait n1')
  assert.equal(await balsactl(shell, PORTS.n1, 'get meanwhile'), 'written\n')
}

/** @param {Shell} shell */
async function loseAllVolumes(shell) {
  await shell.run('docker compose down --volumes --timeout 0; docker compose up --detach')
  for (const name of Object.keys(PORTS)) {
    // The second refusal shows that the member tries again, and that its first attempt left nothing to start from.
    const refusals = async () => (await logOf(shell, name)).split('\n').filter((line) => line.includes('no running cluster to join'))
    await eventually(`two refusals of ${name}`, async () => (await refusals()).length >= 2)
  }
  assert.doesNotMatch(await logOf(shell, ''), /ready: /)
  for (const port of Object.values(PORTS)) assert.notEqual((await shell.attempt(`curl -sS -m 10 127.0.0.1:${port}/livez`)).code, 0)
}

/** @type {readonly (readonly [what: string, step: (shell: Shell) => Promise<void>])[]} */
const STEPS = [
  ['deploy/compose.yaml builds its image and starts, and no container keeps the setting of the first start', start],
  ['balsad keeps a key when its containers are recreated', recreate],
  ['a balsad that misses its volume stops, and returns with the volume', missVolume],
  ['three balsad that have all lost their volumes start no cluster', loseAllVolumes],
]

/** @param {import('../containers.mjs').Context} context */
export async function runBalsad({ engine, checks, directory }) {
  const clone = join(directory, 'clone')
  const scratch = join(directory, 'global')
  for (const path of [clone, scratch]) mkdirSync(path)
  const copy = `git -C '${root}' ls-files -z | tar -c -C '${root}' --null -T - | tar -x`
  await installForImage(clone, `${copy}; npm ci --ignore-scripts; rm -r node_modules`)
  await installForImage(scratch, `npm install --global --prefix . --ignore-scripts '${await packTarball(scratch)}'`)
  await importBaseImage(engine)
  const shell = engine.shell(join(clone, 'deploy'))
  const failures = checks.failures
  try {
    for (const [what, step] of STEPS) {
      await checks.check(what, () => step(shell))
      if (checks.failures === failures) continue
      process.stdout.write((await shell.attempt('docker ps --all; docker compose logs --tail 15 2>&1 | cut -c -600')).out)
      throw new Error('the remaining steps need a healthy cluster')
    }
  } finally {
    await shell.attempt('docker compose down --timeout 0')
  }
}
