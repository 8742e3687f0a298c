import { crc32, type DataDirectory, NodeFileSystem, openDataDirectory } from '@balsa/host'
import {
  BalsaError,
  DurableStorage,
  type FileSystem,
  findIdentity,
  foundingConfiguration,
  type Identity,
  IncarnationTable,
  type Member,
  type Random,
} from '@balsa/raft'

/** What members know each other's disks by: without it a restarted member would look like one whose disk was exchanged. */
export interface OpenedStorage {
  readonly storage: DurableStorage
  readonly memory: IncarnationTable
}

const LARGEST_INCARNATION = 2 ** 48

/** Nobody's directory, but not empty: who expects his data there must not find an empty store, and take it for his. */
export async function refuseDataOfOthers(dataDir: string, fileSystem: FileSystem): Promise<void> {
  if (await fileSystem.exists(`${dataDir}/member/wal`))
    throw new BalsaError('DATA_DIRECTORY', `${dataDir} holds the data of a member of etcd, which Balsa does not read`, {
      hint: 'Give another directory, and copy the keys while etcd runs: balsactl migrate --from ETCD --to BALSA.',
    })
  if (await fileSystem.exists(`${dataDir}/store-1`))
    throw new BalsaError('DATA_DIRECTORY', `${dataDir} holds an incomplete restore`, {
      hint: 'Run balsactl snapshot restore again, or use an empty directory.',
    })
}

export async function lockOwn(dataDir: string): Promise<DataDirectory> {
  // Without types nobody is told before; an empty path would be the working directory.
  if (typeof dataDir !== 'string' || dataDir === '') {
    const hint = "Set a data directory, for example dataDir: './data'."
    throw new BalsaError('DATA_DIRECTORY', 'no data directory is given', { hint })
  }
  const fileSystem = new NodeFileSystem()
  const directory = await openDataDirectory(dataDir)
  try {
    if ((await findIdentity(fileSystem, directory.path, crc32)) === null) await refuseDataOfOthers(directory.path, fileSystem)
    return directory
  } catch (error) {
    await directory.close()
    throw error
  }
}

/** Recovers what is in a locked directory, or founds it with these members as voters. Nothing stays locked when it fails. */
export async function openStorage(
  directory: DataDirectory,
  identity: Identity,
  members: readonly Member[],
  random: Random,
): Promise<OpenedStorage> {
  const fileSystem = new NodeFileSystem()
  try {
    const files = { fileSystem, directory: directory.path, crc32 }
    // First, as it holds no file: when the other fails, there is nothing to close but the directory.
    const memory = await IncarnationTable.open({ ...files, clusterId: identity.clusterId })
    const storage = await DurableStorage.open({
      ...files,
      identity,
      incarnation: 1 + Math.floor(random.next() * (LARGEST_INCARNATION - 1)),
      initialConfiguration: foundingConfiguration(members),
    })
    return { storage, memory }
  } catch (error) {
    await directory.close()
    throw error
  }
}
