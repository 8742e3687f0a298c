// @ts-check
/**
 * Makes a stand-in for the Dockerfiles' base image, without a registry: a minimal Debian 12 with this machine's Node.js, and npm 11 as in
 * the original. Builds have no network, so the image also has a cache of the npm packages that they install.
 */
import { cpSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { installed, succeed } from '../checks.mjs'
import { CACHE } from './engine.mjs'

const NAME = 'node:26-bookworm-slim'
const NPM = 'npm@11.21.3'
const DEBIAN = join(CACHE, 'debian.tar')
/** The build context of the image. */
const CONTEXT = join(CACHE, 'image')

async function bootstrapDebian() {
  await installed('debootstrap', ['debootstrap'])
  const tree = join(CACHE, 'debian')
  rmSync(tree, { recursive: true, force: true })
  // In its own mount namespace, an interrupted debootstrap leaves no mounts behind. Node.js needs libatomic1.
  await succeed(['unshare', '--mount', 'debootstrap', '--variant=minbase', '--include=libatomic1', 'bookworm', tree], {
    timeoutMs: 1_800_000,
  })
  await succeed(['chroot', tree, 'useradd', '--uid=1000', '--create-home', 'node'])
  await succeed(['tar', '-cf', `${DEBIAN}.partial`, '--exclude=./var/cache/apt', '--exclude=./var/lib/apt', '-C', tree, '.'])
  renameSync(`${DEBIAN}.partial`, DEBIAN)
  rmSync(tree, { recursive: true })
}

export async function prepareBaseImage() {
  mkdirSync(CONTEXT, { recursive: true })
  if (!existsSync(DEBIAN)) await bootstrapDebian()
  if (!existsSync(join(CONTEXT, 'local/bin/npm'))) await succeed(['npm', 'install', '--global', '--prefix', join(CONTEXT, 'local'), NPM])
  cpSync(process.execPath, join(CONTEXT, 'local/bin/node'))
}

/**
 * Runs a script on this machine with the image's npm, which adds what it installs to the image's cache.
 * @param {string} cwd @param {string} script
 */
export function installForImage(cwd, script) {
  const PATH = `${join(CONTEXT, 'local/bin')}${delimiter}${process.env['PATH']}`
  const npm = { npm_config_cache: join(CONTEXT, 'cache'), npm_config_prefer_offline: 'true', npm_config_audit: 'false' }
  return succeed(['bash', '-ec', script], { cwd, env: { PATH, ...npm } })
}

/** @param {import('./engine.mjs').Engine} engine */
export async function importBaseImage(engine) {
  const registry = (await succeed(['npm', 'config', 'get', 'registry'])).trim()
  const dockerfile = `FROM minimal-debian
COPY local /usr/local
COPY cache/_cacache /var/cache/npm/_cacache
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin npm_config_offline=true npm_config_registry=${registry}
ENV npm_config_cache=/var/cache/npm
`
  writeFileSync(join(CONTEXT, 'Dockerfile'), dockerfile)
  await engine.shell(CONTEXT, { DEBIAN }).run(`docker image inspect minimal-debian || docker import "$DEBIAN" minimal-debian
    docker build --tag ${NAME} .`)
}
