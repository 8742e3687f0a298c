// @ts-check
import assert from 'node:assert/strict'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { execute } from '../../scripts/compat/checks.mjs'
import { LocalCluster } from '../../scripts/local-cluster.mjs'

/**
 * A cluster in a temporary directory, destroyed when the test ends.
 * @param {import('node:test').TestContext} context @param {Partial<import('../../scripts/local-cluster.mjs').LocalClusterOptions>} options
 */
export async function startCluster(context, options) {
  const cluster = await LocalCluster.start({ directory: await mkdtemp(join(tmpdir(), 'balsa-release-')), ...options })
  context.after(() => cluster.destroy())
  return cluster
}

/**
 * Runs a command that must succeed, and returns its output.
 * @param {readonly string[]} command @param {Parameters<typeof execute>[2]} [options]
 */
export async function succeed([program = '', ...args], options = {}) {
  const { code, out, err } = await execute(program, args, { timeoutMs: 600_000, ...options })
  assert.equal(code, 0, `${program} ${args.join(' ')}\n${out}${err}`)
  return out
}
