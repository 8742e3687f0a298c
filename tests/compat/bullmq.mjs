// @ts-check
/** Runs every row and recipe of "Coming from BullMQ" in docs/redis.md on BullMQ with Valkey, and on Balsa. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { connect } from '../../packages/balsa/dist/index.js'
import { root } from '../../scripts/processes.mjs'
import { freePorts, HOST } from '../support/ports.mjs'
import { CALLS } from './bullmq/calls.mjs'
import { DEFAULTS } from './bullmq/defaults.mjs'
import { RECIPES } from './bullmq/recipes.mjs'
import { onBalsa, onBullmq } from './bullmq/sides.mjs'
import { Running, succeed } from './checks.mjs'
import { fromCondaForge } from './programs.mjs'

const PACKAGES = ['bullmq@6.9.14', 'ioredis@6.2.0']
const CASES = { ...CALLS, ...DEFAULTS, ...RECIPES }

export const size = 1

/** @param {string} directory */
export async function prepare(directory) {
  await fromCondaForge('valkey-server', 'valkey-server')
  await succeed(['npm', 'install', '--prefix', directory, '--ignore-scripts', '--no-audit', '--no-fund', ...PACKAGES])
  process.stdout.write(`  using ${PACKAGES[0]} on ${await succeed(['valkey-server', '--version'])}`)
}

/** Returns the first cell of each table row, and the heading of each section that has no table. */
function claimsOfPage() {
  const [, part = ''] = readFileSync(join(root, 'docs/redis.md'), 'utf8').split(/^## Coming from BullMQ$/m)
  const [, ...sections] = part.split(/^### /m)
  return sections.flatMap((section) => {
    const rows = [...section.matchAll(/^\| (.*?) \|/gm)].map(([, cell]) => cell)
    return rows.length > 0 ? rows.slice(1) : section.split('\n', 1)
  })
}

/**
 * @param {{
 *   cluster: import('../support/local-cluster.mjs').LocalCluster, checks: import('./checks.mjs').Checks, directory: string
 * }} context
 */
export async function run({ cluster, checks, directory }) {
  await checks.check('every row and recipe of the page has a case', () => assert.deepEqual(Object.keys(CASES), claimsOfPage()))
  const [port = 0] = await freePorts(1)
  const valkey = new Running('valkey-server', ['--bind', HOST, '--port', String(port), '--dir', directory, '--save', ''])
  await valkey.until('Ready to accept connections')
  const library = createRequire(join(directory, 'index.js'))('bullmq')
  const { endpoints } = cluster
  const store = await connect({ endpoints })
  try {
    for (const [at, [name, { bullmq, balsa, ...expected }]] of Object.entries(CASES).entries()) {
      await checks.check(name, async () => {
        const seen = await Promise.allSettled([
          onBullmq({ library, directory, name: `q${at}`, connection: { host: HOST, port } }, bullmq),
          onBalsa({ root: store, endpoints, name: `q${at}` }, balsa),
        ])
        const [fromBullmq, fromBalsa] = seen.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : outcome.reason))
        assert.deepEqual({ fromBullmq, fromBalsa }, 'both' in expected ? { fromBullmq: expected.both, fromBalsa: expected.both } : expected)
      })
    }
  } finally {
    await store.close()
  }
}
