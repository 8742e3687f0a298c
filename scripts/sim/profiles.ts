/** Chooses what a seed runs: a profile of @balsa/sim, or `deploy`, which is in the `balsa` package because it needs `replicate`. */
import type * as Simulator from '../../packages/sim/src/tools.js'

export const DEPLOY = 'deploy'

type RunSeed = typeof Simulator.runSeed

export type Report = Omit<Simulator.SeedReport, 'profile'> & { readonly profile: string }

/** Whether a seed runs `deploy`. In the default profile, one seed in twenty does. */
const isDeploy = (seed: number, profile: string) => profile === DEPLOY || (profile === 'swarm' && seed % 20 === 8)

export async function runProfile(runSeed: RunSeed, seed: number, profile: string, onTrace?: (line: string) => void): Promise<Report> {
  if (!isDeploy(seed, profile))
    return runSeed(seed, {
      profile: profile as Simulator.Profile,
      globals: globalThis,
      ...(onTrace && { onTrace }),
    })
  const { runDeploySeed } = await import('../../packages/replicate/dist/simulation/deploy-run.js')
  return runDeploySeed(seed, onTrace)
}
