// @ts-check
/** Chooses what a seed runs: a profile of @balsa/sim, or `deploy`, which is in the `balsa` package because it needs `replicate`. */

export const DEPLOY = 'deploy'

/** @typedef {typeof import('../../packages/sim/src/tools.js').runSeed} RunSeed */
/** @typedef {Omit<import('../../packages/sim/src/tools.js').SeedReport, 'profile'> & { readonly profile: string }} Report */

/** Whether a seed runs `deploy`. In the default profile, one seed in twenty does. @param {number} seed @param {string} profile */
const isDeploy = (seed, profile) => profile === DEPLOY || (profile === 'swarm' && seed % 20 === 8)

/**
 * @param {RunSeed} runSeed @param {number} seed @param {string} profile @param {(line: string) => void} [onTrace]
 * @returns {Promise<Report>}
 */
export async function runProfile(runSeed, seed, profile, onTrace) {
  if (!isDeploy(seed, profile))
    return runSeed(seed, {
      profile: /** @type {import('../../packages/sim/src/tools.js').Profile} */ (profile),
      globals: globalThis,
      ...(onTrace && { onTrace }),
    })
  const { runDeploySeed } = await import('../../packages/replicate/dist/simulation/deploy-run.js')
  return runDeploySeed(seed, onTrace)
}
