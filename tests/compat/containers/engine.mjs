// @ts-check
/**
 * Runs a Docker engine in network, mount and pid namespaces of its own. It has no route to the outside, shares nothing with another engine
 * on the machine, and ends with this process. Needs root.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { basename, delimiter, join } from 'node:path'
import { root } from '../../../scripts/processes.mjs'
import { until } from '../../support/local-cluster.mjs'
import { execute, installed, Running, succeed } from '../checks.mjs'
import { preferCondaForge } from '../programs.mjs'

export const CACHE = join(root, 'node_modules/.cache/containers')
const PROGRAMS = join(CACHE, 'docker')
const COMMAND_TIMEOUT_MS = 1_200_000

/** The first process of the namespaces. The read-only mounts keep the engine from changing the machine's kernel settings or /opt. */
const INIT = `ip link set lo up
mount -t tmpfs tmpfs /run
mount --bind -o ro /proc/sys/kernel /proc/sys/kernel
mount --rbind -o ro /opt /opt
dockerd --config-file "$1/daemon.json" --data-root "$1/data" --host "unix://$1/socket" --cgroup-parent "$2" --exec-opt native.cgroupdriver=cgroupfs &
cat`

/** Unpacks Debian's Docker into the cache. Installing the packages would enable and start their services. */
async function unpackDocker() {
  const partial = `${PROGRAMS}.partial`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true })
  await succeed(['apt-get', 'download', 'docker.io', 'containerd'], { cwd: partial })
  for (const file of readdirSync(partial)) {
    await succeed(['dpkg', '--extract', file, '.'], { cwd: partial })
    rmSync(join(partial, file))
  }
  renameSync(partial, PROGRAMS)
}

export async function installEngine() {
  if (process.getuid?.() !== 0) throw new Error('a Docker engine needs root')
  await installed('ip', ['iproute2'])
  await installed('iptables', ['iptables'])
  await installed('runc', ['runc'])
  await installed('tini-static', ['tini'])
  await installed('dmsetup', ['dmsetup'])
  if (!existsSync(PROGRAMS)) await unpackDocker()
  await preferCondaForge('docker-compose', 'docker-compose', 'docker-compose')
}

export class Engine {
  #init
  #cgroup
  #env

  /** @param {Running} init @param {string} cgroup @param {Record<string, string>} env */
  constructor(init, cgroup, env) {
    this.#init = init
    this.#cgroup = cgroup
    this.#env = env
  }

  /** @param {string} directory an empty directory, which holds everything that the engine writes */
  static async start(directory) {
    const home = join(directory, 'engine')
    const env = {
      PATH: [join(PROGRAMS, 'usr/bin'), join(PROGRAMS, 'usr/sbin'), process.env['PATH']].join(delimiter),
      DOCKER_HOST: `unix://${home}/socket`,
      DOCKER_CONFIG: home,
      // Compose needs buildx for BuildKit, and Debian 12 has none.
      DOCKER_BUILDKIT: '0',
      no_proxy: '*',
    }
    mkdirSync(join(home, 'cli-plugins'), { recursive: true })
    const configure = `ln -s "$(command -v docker-compose)" cli-plugins; echo "{\\"deprecated-key-path\\":\\"$PWD/key.json\\"}" > daemon.json`
    await succeed(['sh', '-ec', configure], { cwd: home })
    const cgroup = basename(directory)
    const unshare = 'echo $$; exec unshare --net --mount --pid --fork --mount-proc --kill-child "$@"'
    const init = new Running('sh', ['-c', unshare, 'sh', 'sh', '-ec', INIT, 'sh', home, `/${cgroup}`], { env })
    await init.until('\n')
    const engine = new Engine(init, cgroup, env)
    const responds = async () => (await execute('docker', ['info'], { env })).code === 0
    await until(responds, { what: 'dockerd', timeoutMs: 120_000, intervalMs: 500 }).catch(async (cause) => {
      await engine.stop()
      throw new Error(`dockerd did not start:\n${init.err.slice(-3000)}`, { cause })
    })
    return engine
  }

  /**
   * A shell in `cwd` and the engine's namespaces, where published ports are on loopback.
   * @param {string} cwd @param {Record<string, string>} env
   */
  shell(cwd, env = {}) {
    const at = `/proc/${this.#init.out.trim()}/ns`
    const enter = [`--net=${at}/net`, `--mount=${at}/mnt`, `--pid=${at}/pid_for_children`]
    const inside = (/** @type {string} */ script) => [...enter, 'bash', '-ec', `cd "$0"\n${script}`, cwd]
    const options = { env: { ...this.#env, ...env }, timeoutMs: COMMAND_TIMEOUT_MS }
    return {
      /** Returns the output; throws unless the script succeeds. @param {string} script */
      run: (script) => succeed(['nsenter', ...inside(script)], options),
      /** @param {string} script */
      attempt: (script) => execute('nsenter', inside(script), options),
      /** Starts a script, with both streams in `out`. It lasts until it exits or the engine stops. @param {string} script */
      start: (script) => new Running('nsenter', inside(`exec 2>&1\n${script}`), options),
    }
  }

  /** Ends every process in the namespaces, and removes the containers' cgroups. */
  async stop() {
    await this.#init.end('SIGKILL')
    const remove = `for group in /sys/fs/cgroup/$0 /sys/fs/cgroup/*/$0; do [ ! -d $group ] || find $group -type d -delete; done`
    await until(async () => (await execute('sh', ['-ec', remove, this.#cgroup])).code === 0, { what: 'the containers to end' })
  }
}

/** @typedef {ReturnType<Engine['shell']>} Shell */
