// @ts-check
/**
 * Simulates several hosts on one Linux machine, for command lines with fixed ports, names and paths. Each host has its own network and
 * mount namespace. One extra host, the hub, bridges them; there is no outside route. Needs util-linux, iproute2 and user namespaces.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { execute, Running } from '../compat/checks.mjs'

/** Arguments of `unshare` for a process that keeps a host's namespaces alive until it is killed or this process exits. */
const HOLDER = ['--net', '--mount', 'sh', '-c', 'echo $$; exec cat']

export class Host {
  /** @param {string} pid of a process in its namespaces @param {string} ip */
  constructor(pid, ip) {
    this.pid = pid
    this.ip = ip
  }

  /** @param {readonly string[]} command */
  #inside(command) {
    return ['--target', this.pid, '--user', '--preserve-credentials', '--net', '--mount', ...command]
  }

  /** @param {readonly string[]} command @param {Record<string, string>} [env] */
  start(command, env = {}) {
    return new Running('nsenter', this.#inside(command), { env })
  }

  /** Returns the output; throws unless the command succeeds. @param {readonly string[]} command @param {Record<string, string>} [env] */
  async run(command, env = {}) {
    const { code, out, err } = await execute('nsenter', this.#inside(command), { env, timeoutMs: 300_000 })
    if (code !== 0) throw new Error(`${command.join(' ')} exited with ${code}:\n${out}${err}`)
    return out
  }

  /** @param {string} script @param {...string} args */
  shell(script, ...args) {
    return this.run(['sh', '-ec', script, 'sh', ...args])
  }

  /** @param {string} url */
  get(url) {
    return this.run(['curl', '--noproxy', '*', '-fsS', url])
  }
}

/** Returns the reason why this machine cannot create a private network, or false if it can. */
export async function whyNoPrivateNetwork() {
  const { code, err } = await execute('sh', ['-c', 'unshare --map-root-user --net --mount ip link add hub type bridge'])
  return code !== 0 && `needs Linux user and network namespaces: ${err.trim()}`
}

/** @param {Running} holder @param {string} ip */
async function hostOf(holder, ip) {
  await holder.until('\n')
  return new Host(holder.out.trim(), ip)
}

/**
 * Creates the hosts (192.0.2.1 and up) and the hub that bridges them. They last until every process in `Running.all` has ended.
 * @param {string} directory @param {readonly string[]} names for each host, its host names separated by spaces
 */
export async function privateNetwork(directory, names) {
  const file = join(directory, 'hosts')
  /** Replaces the names of all hosts. @param {readonly string[]} current */
  const setNames = (current) =>
    writeFileSync(file, `127.0.0.1 localhost\n${current.map((name, at) => `192.0.2.${at + 1} ${name}\n`).join('')}`)
  setNames(names)
  const hub = await hostOf(new Running('unshare', ['--map-root-user', ...HOLDER]), '192.0.2.254')
  const configure = 'ip link set lo up; ip address add "$1/24" dev eth0; ip link set eth0 up'
  await hub.shell(`mount --bind "$2" /etc/hosts; ip link add eth0 address 02:00:00:00:00:01 type bridge; ${configure}`, hub.ip, file)
  const hosts = []
  for (const at of names.keys()) {
    const host = await hostOf(hub.start(['unshare', ...HOLDER]), `192.0.2.${at + 1}`)
    await hub.shell('ip link add "$1" type veth peer name eth0 netns "$2"; ip link set "$1" master eth0 up', `to${at}`, host.pid)
    await host.shell(configure, host.ip)
    hosts.push(host)
  }
  return { hub, hosts, setNames }
}
