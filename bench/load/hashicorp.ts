/** Builds hashicorp-member.go from the sources in Debian 13, whose hashicorp/raft batches proposals. It installs nothing in the system. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'
import { fromCondaForge } from '../../tests/compat/programs.mjs'

const CACHE = join(root, 'node_modules/.cache/balsa-bench-raft')
const ARCHIVES = join(CACHE, 'archives')
const PROGRAM = join(CACHE, 'member')

/** Unpacks the library and its dependencies from the mirror that this machine uses. */
function unpackSources() {
  for (const folder of ['lists', 'archives']) mkdirSync(join(CACHE, folder, 'partial'), { recursive: true })
  const mirrors = execFileSync('apt-get', ['indextargets', '--format', '$(REPO_URI)', 'Label: Debian'], { encoding: 'utf8' })
  if (mirrors === '') throw new Error('apt knows no Debian mirror: run `apt-get update`, or leave hashicorp out with --sides')
  writeFileSync(join(CACHE, 'sources.list'), `deb ${mirrors.split('\n')[0]} trixie main\n`)
  const paths = {
    'Etc::SourceList': join(CACHE, 'sources.list'),
    'Etc::SourceParts': '-',
    State: CACHE,
    'State::status': '/dev/null',
    Cache: CACHE,
  }
  const options = ['-qq', ...Object.entries(paths).flatMap(([name, path]) => ['-o', `Dir::${name}=${path}`])]
  execFileSync('apt-get', [...options, 'update'])
  execFileSync('apt-get', [...options, 'install', '--download-only', '--no-install-recommends', 'golang-github-hashicorp-raft-boltdb-dev'])
  for (const name of readdirSync(ARCHIVES)) if (name.startsWith('golang-')) execFileSync('dpkg-deb', ['-x', join(ARCHIVES, name), CACHE])
}

/** Prints the versions, and returns the path of the program. */
export async function buildHashicorpMember() {
  if (!existsSync(PROGRAM)) unpackSources()
  await fromCondaForge('go', 'go-nocgo')
  const env = { ...process.env, GO111MODULE: 'off', CGO_ENABLED: '0', GOPATH: join(CACHE, 'usr/share/gocode') }
  execFileSync('go', ['build', '-o', PROGRAM, join(root, 'bench/load/hashicorp-member.go')], { env })
  for (const name of readdirSync(ARCHIVES)) if (name.includes('hashicorp-raft')) console.log(name)
  return PROGRAM
}
