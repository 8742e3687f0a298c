/**
 * Keeps a copy of a member's directory away from the cluster that it was copied from.
 *
 * If the configured member list shares no address with the log, either all members have moved or the directory is a copy. In both cases
 * the log's addresses must not be dialed. The members then update their entries one by one, so the log stops showing this before it is rid
 * of them. They are therefore recorded in the file `former-addresses`, one `<member id> <address>` per line. An empty member, which is
 * about to receive that log, takes them from its peers.
 *
 * Without a list, a directory at another address is a member that has moved, unless that member still responds at its logged address.
 */
import { type Identity, type Member, messageOf } from '@balsa/raft'
import { entryOf, type MemberPorts, readFile, replaceFile } from '@balsa/raft/internal'
import { sameAddress } from '../net/same-address.js'

const NAME = 'former-addresses'

export interface MemberList {
  readonly members: readonly Member[]
  /** Every peer address in the options, this member's included. */
  readonly addresses: readonly string[]
  /** The id of the cluster that this list bootstraps. */
  readonly clusterId: number
}

export interface FormerAddresses {
  /** The entries (see `entryOf`) that must not be dialed. */
  readonly entries: ReadonlySet<string>
  /** Brings the file up to date. A failure, as on a full disk, is logged, and the next call tries again. */
  readonly save: () => Promise<void>
}

type Ports = Pick<MemberPorts, 'directory' | 'fileSystem' | 'logger'> & {
  readonly place: Pick<MemberPorts, 'discovery'> & { readonly list?: MemberList | undefined }
}

/** `logged` are the members in the log at startup. @throws IO_ERROR */
export async function formerAddresses(ports: Ports, identity: Identity, logged: readonly Member[]): Promise<FormerAddresses> {
  const { directory, fileSystem, logger } = ports
  const { list } = ports.place
  const path = `${directory}/${NAME}`
  let saved = (await fileSystem.exists(path)) ? new TextDecoder().decode(await readFile(fileSystem, path)) : ''
  const recorded = [...saved.split('\n').filter(Boolean), ...(logged.length === 0 ? await recordedByPeers(ports, identity) : [])]
  // The list that bootstrapped this cluster is at worst outdated.
  const fitsList = (entries: readonly string[]): boolean =>
    list?.clusterId === identity.clusterId ||
    entries.some((entry) => list?.addresses.some((address) => sameAddress(address, entry.slice(entry.indexOf(' ') + 1))))
  const own = logged.length > 1 ? logged.find(({ id }) => id === identity.memberId) : undefined
  const isElsewhere =
    own !== undefined &&
    (list === undefined ? recorded.includes(entryOf(own)) || (await originalRuns(ports, identity, own)) : !fitsList(logged.map(entryOf)))
  // A list that names a recorded address has been corrected.
  const entries = new Set([...(fitsList(recorded) ? [] : recorded), ...(isElsewhere ? logged.map(entryOf) : [])])
  if (isElsewhere) {
    const hint = 'This is right for a copy, or if all members have moved. Otherwise give a member list with a current member.'
    const message =
      list === undefined
        ? `this directory is a copy of the member at ${own.address}: dialing no address in the log`
        : 'the member list shares no address with the log: dialing only the list'
    logger.error({ logged: logged.map(({ address }) => address), hint }, message)
  }
  const text = [...entries].join('\n')
  const write = async (): Promise<void> => {
    if (text === saved) return
    try {
      await (text === '' ? fileSystem.remove(path) : replaceFile(fileSystem, directory, NAME, new TextEncoder().encode(text)))
      saved = text
    } catch (error) {
      logger.error({ error: messageOf(error) }, `cannot update ${path}: after a restart this member may dial the addresses in its log`)
    }
  }
  let writing = Promise.resolve()
  return { entries, save: () => (writing = writing.then(write)) }
}

async function recordedByPeers({ place: { discovery } }: Ports, { clusterId }: Identity): Promise<string[]> {
  await Promise.all(discovery?.peers.map(({ address }) => discovery.probe(address)) ?? [])
  return [...(discovery?.views?.values() ?? [])].flatMap((view) => (view.clusterId === clusterId ? (view.former ?? []) : []))
}

async function originalRuns({ place: { discovery } }: Ports, { clusterId }: Identity, { id, address }: Member): Promise<boolean> {
  if (discovery === undefined || discovery.addresses.some((own) => sameAddress(own, address))) return false
  const state = await discovery.probe(address)
  return state.type === 'running' && state.clusterId === clusterId && state.memberId === id
}
