/**
 * The file `label` in the directory of a group's member. It says whose the directory is, for when the list of groups does not.
 *
 *   JSON { group, listId, host } | newline | CRC-32 of the first line, in decimal | newline
 *
 * Release 0.11.0 wrote none. A host writes it when it opens the member.
 */
import type { Member } from '../base/types.js'
import { readFile, replaceFile } from '../log/replace-file.js'
import type { StoreOptions } from '../log/survey.js'

export interface MemberLabel {
  /** The name of the group. */
  readonly group: string
  /** The cluster id of the list that has recorded the member, or 0 if that list is known to have lost it. */
  readonly listId: number
  /** The host's entry in that list's configuration. */
  readonly host: Member
}

type Files = Pick<StoreOptions, 'fileSystem' | 'crc32'>

const NAME = 'label'

/** Returns null if the file is missing or damaged. */
export async function readMemberLabel({ fileSystem, crc32 }: Files, root: string): Promise<MemberLabel | null> {
  if (!(await fileSystem.exists(`${root}/${NAME}`))) return null
  const [line = '', sum] = new TextDecoder().decode(await readFile(fileSystem, `${root}/${NAME}`)).split('\n')
  return line !== '' && sum === String(crc32(new TextEncoder().encode(line))) ? (JSON.parse(line) as MemberLabel) : null
}

/** Writes the label, unless the file has it already. */
export async function writeMemberLabel(files: Files, root: string, label: MemberLabel): Promise<void> {
  const line = JSON.stringify(label)
  if (line === JSON.stringify(await readMemberLabel(files, root))) return
  const encoder = new TextEncoder()
  await replaceFile(files.fileSystem, root, NAME, encoder.encode(`${line}\n${files.crc32(encoder.encode(line))}\n`))
}
