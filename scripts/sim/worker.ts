// @ts-check
/** A worker of `npm run sim`. It loads the simulator from the URL in its argument, and runs the seeds that it is sent. */
import { runProfile } from './profiles.ts'

/** @type {typeof import('../../packages/sim/src/tools.js')} */
const { runSeed } = await import(process.argv[2] ?? '')

const usualFrames = Error.stackTraceLimit

/** @param {number} seed @param {string} profile */
async function run(seed, profile) {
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

process.on('message', (/** @type {{ seed: number, profile: string }} */ { seed, profile }) => {
  run(seed, profile).then(
    (report) => process.send?.(report),
    (error) => {
      console.error(`sim: seed ${seed}:`, error)
      process.exit(1)
    },
  )
})
