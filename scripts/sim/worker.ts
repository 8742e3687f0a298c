/** A worker of `npm run sim`. It loads the simulator from the URL in its argument, and runs the seeds that it is sent. */
import type * as Simulator from '../../packages/sim/src/tools.js'
import { runProfile } from './profiles.ts'

const { runSeed }: typeof Simulator = await import(process.argv[2] ?? '')

const usualFrames = Error.stackTraceLimit

async function run(seed: number, profile: string) {
  // Skip stack traces, because clients under faults create thousands of errors.
  Error.stackTraceLimit = 0
  const report = await runProfile(runSeed, seed, profile)
  if (report.violation === null) return report
  Error.stackTraceLimit = usualFrames
  const modules = await import('../../packages/sim/dist/tools.js')
  const replayed = await runProfile(modules.runSeed, seed, profile)
  // Keep the first report if the replay passes: the replay only adds stack traces, and must never hide a failure.
  return replayed.violation === null ? report : replayed
}

process.on('message', ({ seed, profile }: { seed: number; profile: string }) => {
  run(seed, profile).then(
    (report) => process.send?.(report),
    (error) => {
      console.error(`sim: seed ${seed}:`, error)
      process.exit(1)
    },
  )
})
