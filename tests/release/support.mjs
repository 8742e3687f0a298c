// @ts-check
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { LocalCluster } from '../support/local-cluster.mjs'

/**
 * A cluster in a temporary directory, destroyed when the test ends.
 * @param {import('node:test').TestContext} context @param {Partial<import('../support/local-cluster.mjs').LocalClusterOptions>} options
 */
export async function startCluster(context, options) {
  const cluster = await LocalCluster.start({ directory: await mkdtemp(join(tmpdir(), 'balsa-release-')), ...options })
  context.after(() => cluster.destroy())
  return cluster
}
