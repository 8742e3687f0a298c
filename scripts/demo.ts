/**
 * npm run demo [-- FLAGS]: runs three members as real processes while writers append continuously. It kills and restarts the leader and a
 * follower, pauses the leader, and then verifies that no acknowledged write was lost or duplicated.
 *
 *   --grow        change the membership instead: grow from one member to five, replace one that lost its disk, shrink to three
 *   --keep        leave the cluster running afterwards and print what to try next
 *   --writers N   concurrent writers, each with its own session (default 8)
 */
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DemoView } from './demo/view.ts'
import { build } from './processes.mjs'
import { readFlags, wholeNumber } from './usage.ts'

/** The demo's first port, chosen to be easy to remember. Ports that are in use are replaced by free ones. */
const BASE_PORT = 12_379
const WRITERS = '8'

async function main() {
  const values = readFlags(import.meta.filename, { grow: { type: 'boolean' }, keep: { type: 'boolean' }, writers: { type: 'string' } })
  const writers = wholeNumber('writers', values.writers ?? WRITERS, 1)
  const view = new DemoView(process.stdout)
  view.say('Building what is needed …')
  await build([process.execPath, 'scripts/build.ts'])
  // Import these only now, because they need the build.
  const { LocalCluster } = await import('../tests/support/local-cluster.mjs')
  const { playDemo } = await import('./demo/play.ts')
  const { playGrow } = await import('./demo/grow.ts')
  const directory = await mkdtemp(join(tmpdir(), 'balsa-demo-'))
  const keep = values.keep ?? false
  const cluster = await LocalCluster.start({ directory, basePort: BASE_PORT, detached: keep, size: values.grow ? 1 : 3 })
  const interrupted = () => {
    view.end()
    process.stderr.write('\nInterrupted: stopping the members and deleting their data.\n')
    void cluster.destroy().finally(() => process.exit(130))
  }
  process.once('SIGINT', interrupted)
  process.once('SIGTERM', interrupted)
  try {
    const proven = await (values.grow ? playGrow : playDemo)({ cluster, view, writers, directory })
    if (proven && keep) {
      view.keepRunning(cluster, directory)
      cluster.release()
      return 0
    }
    await (proven ? cluster.close().then(() => cluster.destroy()) : cluster.close())
    if (!proven) process.stderr.write(`The data and logs of the members are in ${directory}\n`)
    return proven ? 0 : 1
  } catch (error) {
    view.end()
    await cluster.close()
    const cause = error instanceof Error ? (error.stack ?? error.message) : String(error)
    // Exit explicitly, because the writers would retry forever.
    process.stderr.write(`The demo failed: ${cause}\nLogs and data: ${directory}\n`, () => process.exit(1))
    return 1
  }
}

// Do not call process.exit: it would hide a leaked handle after a successful demo.
process.exitCode = await main()
