// @ts-check
/** Starts real etcd members, to compare Balsa with. */
import { join } from 'node:path'
import { HOST } from '../support/ports.mjs'
import { Running } from './checks.mjs'
import { currentEtcd } from './programs.mjs'

/** @typedef {{ name: string, client: number, peer: number }} EtcdMember */

export const prepare = (/** @type {string} */ _directory) => currentEtcd()

/**
 * Returns the flags that start a member. Its data directory is `directory`/NAME.
 * @param {string} directory @param {EtcdMember} member
 * @param {{ cluster?: readonly EtcdMember[], scheme?: 'http' | 'https', flags?: readonly string[] }} [options]
 *   `cluster` lists all members; the default is a single member
 */
export function etcdFlags(directory, member, { cluster = [member], scheme = 'http', flags = [] } = {}) {
  const peerUrl = (/** @type {EtcdMember} */ { peer }) => `http://${HOST}:${peer}`
  const clientUrl = `${scheme}://${HOST}:${member.client}`
  return [
    ...['--name', member.name, '--data-dir', join(directory, member.name), '--logger', 'zap', '--log-level', 'error'],
    ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
    ...['--listen-peer-urls', peerUrl(member), '--initial-advertise-peer-urls', peerUrl(member)],
    ...['--initial-cluster', cluster.map((one) => `${one.name}=${peerUrl(one)}`).join(',')],
    ...flags,
  ]
}

/** @param {Parameters<typeof etcdFlags>} given */
export const startEtcd = (...given) => new Running('etcd', etcdFlags(...given))
