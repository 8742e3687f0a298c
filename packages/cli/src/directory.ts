/** Reaches a single node through its data directory: it joins a shared store, or runs a stopped one until an application opens it. */
import { nodePorts } from '@balsa/host/internal'
import { clientConnect, FileLedger, MemberLink, NOMINAL_ENDPOINT, readStoreOptions } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { isSingleNodeDirectory } from '@balsa/raft/internal'
import { escapeControl } from '@balsa/server/internal'
import type { Io } from './io.js'
import type { DirectoryAccess } from './options.js'
import { requireMember } from './stopped-member.js'

export async function withDirectory<Result>(
  dataDir: string,
  openTimeoutMs: number,
  io: Io,
  work: (access: DirectoryAccess) => Promise<Result>,
): Promise<Result> {
  await requireMember(dataDir)
  await requireSingleNode(dataDir)
  const warn = (message: string): void => io.err(`balsactl: ${escapeControl(message)}\n`)
  const context = { signal: new AbortController().signal, logger: undefined, warn }
  const link = await MemberLink.open(readStoreOptions({ dataDir, openTimeoutMs }), context, 'tool', false).catch(withAdvice)
  if (link === null) {
    const hint = 'Give the store a clientAddress, and pass that as --endpoints.'
    throw new BalsaError('DATA_DIRECTORY', `the file system of ${dataDir} has no sockets`, { hint })
  }
  try {
    return await work({ connect: clientConnect(link), address: NOMINAL_ENDPOINT, lockLedger: new FileLedger(link.dataDir, link.token) })
  } finally {
    await link.close()
  }
}

/** After a timeout, balsactl replaces the hint with advice for a cluster. Here the hint says what to do about the process that is named. */
function withAdvice(error: unknown): never {
  if (!(error instanceof BalsaError) || error.code !== 'DEADLINE' || error.hint === undefined) throw error
  throw new BalsaError('DEADLINE', `${error.message}. ${error.hint}`, { cause: error })
}

/** Also refuses the directories of releases 0.1.0 and 0.2.0, which an opening would convert: they do not record their last use. */
async function requireSingleNode(dataDir: string): Promise<void> {
  if (await isSingleNodeDirectory(nodePorts(dataDir))) return
  throw new BalsaError('DATA_DIRECTORY', `${dataDir} was not last opened as a single node of openStore`, {
    hint: "For balsad or a cluster, pass a running member's address. Open a restored or very old directory once with openStore.",
  })
}
