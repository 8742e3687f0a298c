// @ts-check
/** Finds or installs the programs that Debian's stable release has only in old versions, or not at all. */
import { existsSync, statSync } from 'node:fs'
import { delimiter, dirname, join, resolve } from 'node:path'
import { root } from '../../scripts/processes.mjs'
import { execute, installed } from './checks.mjs'

const onPath = async (/** @type {string} */ program) => (await execute('sh', ['-c', `command -v ${program}`])).code === 0

/** @param {string} directory */
function prependPath(directory) {
  process.env['PATH'] = `${resolve(directory)}${delimiter}${process.env['PATH']}`
}

/** Puts a program on the PATH of this process, from conda-forge unless it is there already. @param {string} program @param {string} spec */
export async function fromCondaForge(program, spec) {
  if (!(await onPath(program))) await preferCondaForge(program, spec, program)
}

/**
 * Installs a package from conda-forge, and puts its programs first on the PATH of this process.
 * @param {string} program @param {string} spec @param {string} folder where it is kept, below node_modules/.cache/conda
 */
export async function preferCondaForge(program, spec, folder) {
  const prefix = join(root, 'node_modules/.cache/conda', folder)
  if (!existsSync(join(prefix, 'bin', program))) {
    if (!(await onPath('micromamba'))) throw new Error(`${spec} is missing: install micromamba, or put ${program} on the PATH`)
    const { code, err } = await execute('micromamba', ['create', '-qy', '-p', prefix, '-c', 'conda-forge', spec], { timeoutMs: 900_000 })
    if (code !== 0) throw new Error(`cannot install ${spec} from conda-forge: ${err.slice(-500)}`)
  }
  prependPath(join(prefix, 'bin'))
}

/** Puts etcd and etcdctl on the PATH: from ETCD_BIN (the program or its directory), the PATH, conda-forge or Debian, in that order. */
export async function currentEtcd() {
  const given = process.env['ETCD_BIN']
  if (given) prependPath(statSync(given).isDirectory() ? given : dirname(given))
  else await fromCondaForge('etcd', 'etcd>=3.5').catch(() => installed('etcd', ['etcd-server']))
  await installed('etcdctl', ['etcd-client'])
  const version = /Version: (\S+)/.exec((await execute('etcd', ['--version'])).out)?.[1] ?? 'of unknown version'
  process.stdout.write(`  using etcd ${version}${version.startsWith('3.4.') ? ', which is old: set ETCD_BIN to a current one' : ''}\n`)
}

export async function requireEtcdutl() {
  if (!(await onPath('etcdutl')))
    throw new Error('etcdutl is missing: set ETCD_BIN to a directory with etcd, etcdctl and etcdutl 3.5 or later')
}
