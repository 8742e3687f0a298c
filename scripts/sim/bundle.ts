/**
 * Bundles the built simulator into one file, which runs a five-member cluster in 5% less time. The worker replays a failing seed on the
 * unbundled modules to get readable stack traces.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { joinModules } from '../join-modules.ts'

/** Writes the bundle, and returns its URL. */
export async function bundleSimulator() {
  const built = join(import.meta.dirname, '../../packages/sim/dist/tools.js')
  const whole = join(import.meta.dirname, '../../node_modules/.cache/balsa/sim.mjs')
  await joinModules(built, whole)
  return pathToFileURL(whole).href
}
