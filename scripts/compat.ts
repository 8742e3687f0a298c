/**
 * `npm run compat -- NAME ...`: runs third-party tools, unmodified, against a cluster of three `balsad`. Each suite installs what it needs
 * (Debian packages through apt, npm packages in a temporary folder), runs every command group of its tool, and prints how many checks
 * passed.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Checks, Running } from '../tests/compat/checks.mjs'
import { SUITES } from '../tests/compat/suites.mjs'
import { LocalCluster } from '../tests/support/local-cluster.mjs'

/** etcd's default Raft timings, which are long enough for a busy machine. */
const TIMES = ['--heartbeat-interval', '100', '--election-timeout', '1000']

const SIGNALS = ['SIGINT', 'SIGTERM'] as const

const HELP = `Usage: npm run compat -- [${Object.keys(SUITES).join('|')}] ...

Without a name: all of them, one after the other, each against a cluster of its own.
`

async function runSuite(name: string) {
  const suite = await SUITES[name as keyof typeof SUITES]()
  const directory = await mkdtemp(join(tmpdir(), `balsa-compat-${name}-`))
  const checks = new Checks(name)
  let cluster: LocalCluster | null = null
  // Stops the cluster on an interrupt, so that no process is left behind.
  const interrupted = () => void Promise.resolve(cluster?.close()).then(() => process.exit(130))
  for (const signal of SIGNALS) process.once(signal, interrupted)
  try {
    await suite.prepare(directory)
    const tls = 'certificates' in suite && typeof suite.certificates === 'function' ? { tls: suite.certificates(directory) } : {}
    cluster = await LocalCluster.start({
      directory: join(directory, 'cluster'),
      flags: TIMES,
      size: 'size' in suite ? Number(suite.size) : 3,
      ...tls,
    })
    await suite.run({ cluster, checks, directory })
  } catch (error) {
    checks.failed('the suite itself', error)
  } finally {
    for (const signal of SIGNALS) process.off(signal, interrupted)
    for (const program of Running.all) await program.end('SIGKILL')
    await cluster?.close()
    // Retry the removal, because a browser's child processes may write to its profile for a moment after it exits.
    await rm(directory, { recursive: true, force: true, maxRetries: 20 })
  }
  return checks
}

async function main() {
  const names = process.argv.slice(2)
  if (names.some((name) => name.startsWith('-') || !Object.hasOwn(SUITES, name))) {
    process.stdout.write(HELP)
    process.exitCode = names.includes('--help') ? 0 : 2
    return
  }
  const all = []
  for (const name of names.length > 0 ? names : Object.keys(SUITES)) all.push(await runSuite(name))
  for (const checks of all) process.stdout.write(`${checks.summary()}\n`)
  if (all.some((checks) => checks.failures > 0)) process.exitCode = 1
}

await main()
