/** Cleans up the copies that remain if a member crashes while the file watch is restoring files. */
import { findIdentity, homeOf } from '../log/identity-file.js'
import { withFile } from '../ports/with-file.js'
import type { MemberPorts } from './options.js'

export const RESTORED_SUFFIX = '.restored'
/** Matches the names of the member's files. Except for the state machine's, its directories may also hold files of other programs. */
const OWN_NAME = /^(?:identity|kind|applied|peers|peer-positions|other-cluster|wal-|snapshot-|spare-)/

/**
 * Renames each leftover copy to its original name if the original is missing, and removes the other copies. An incomplete copy later fails
 * its checksums, which starts the usual repair.
 */
export async function adoptRestoredFiles({ fileSystem, directory, crc32, storage, repair }: MemberPorts): Promise<void> {
  const home = homeOf(directory, (await findIdentity(fileSystem, directory, crc32))?.home ?? 0)
  for (const each of new Set([directory, home, storage?.walDirectory ?? directory, repair?.stateDirectory ?? directory])) {
    const names = (await fileSystem.exists(each)) ? await fileSystem.list(each) : []
    const copies = names.filter((name) => name.endsWith(RESTORED_SUFFIX) && (each === repair?.stateDirectory || OWN_NAME.test(name)))
    for (const name of copies) {
      const [path, original] = [`${each}/${name}`, name.slice(0, -RESTORED_SUFFIX.length)]
      const isUseless = names.includes(original) || (await withFile(fileSystem.open(path, 'read'), (copy) => copy.size())) === 0
      if (isUseless) await fileSystem.remove(path)
      else await fileSystem.rename(path, `${each}/${original}`)
    }
    if (copies.length > 0) await fileSystem.syncDirectory(each)
  }
}
