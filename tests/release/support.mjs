// @ts-check
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { LATEST_VERSION } from '@balsa/raft/internal'
import { LocalCluster, until } from '../support/local-cluster.mjs'

/** @typedef {Partial<import('../support/local-cluster.mjs').LocalClusterOptions>} Options */

/**
 * A cluster in a temporary directory, destroyed when the test ends.
 * @param {import('node:test').TestContext} context @param {Options} options
 */
export async function startCluster(context, options) {
  const cluster = await LocalCluster.start({ directory: await mkdtemp(join(tmpdir(), 'balsa-release-')), ...options })
  context.after(() => cluster.destroy())
  return cluster
}

/**
 * Members of this build on an unpacked fixture, not yet started. They have other addresses than the recorded ones.
 * @param {import('node:test').TestContext} context @param {string} directory @param {Options} [options]
 */
export async function clusterOn(context, directory, options = {}) {
  const cluster = await LocalCluster.prepare({ directory, ...options })
  context.after(() => cluster.destroy())
  return cluster
}

/**
 * Starts members together, and waits until they are ready at the newest cluster version.
 * @param {LocalCluster} cluster
 */
export async function startUpgraded(cluster, members = cluster.members, version = LATEST_VERSION) {
  for (const member of members) if (member.child === null) await cluster.start(member)
  for (const member of members) await cluster.ready(member, 120_000)
  for (const member of members)
    await until(async () => (await cluster.status(member))?.clusterVersion >= version, { what: `${member.name} at version ${version}` })
}
