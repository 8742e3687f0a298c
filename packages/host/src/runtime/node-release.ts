import { BalsaError } from '@balsa/raft'

/** The same as `engines` in package.json, which npm does not enforce. */
const OLDEST = { major: 26, minor: 10 }

function isRecent(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  return major > OLDEST.major || (major === OLDEST.major && minor >= OLDEST.minor)
}

/**
 * Keeps an older Node.js away from the data. It would run most of Balsa, but the optimizer of Node.js 20 miscompiles the log's decoder, and
 * a member that has raised the cluster version cannot be rolled back. Bun and Deno report a Node.js version of their own choice.
 * @throws CONFIG
 */
export function requireNodeRelease(versions: Pick<NodeJS.ProcessVersions, 'node'> = process.versions): void {
  if ('bun' in versions || 'deno' in versions || isRecent(versions.node)) return
  throw new BalsaError('CONFIG', `Balsa needs Node.js ${OLDEST.major}.${OLDEST.minor} or later, but this is ${versions.node}`, {
    hint: 'Upgrade Node.js, or install the previous release of Balsa again. The data directory is unchanged.',
  })
}
