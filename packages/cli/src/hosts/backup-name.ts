import { hash } from 'node:crypto'

/** Lower case only, because some file systems ignore case. */
const PLAIN = /^[a-z0-9][a-z0-9_-]{0,99}$/
const WINDOWS_DEVICE = /^(?:con|prn|aux|nul|com\d|lpt\d)$/
const MAX_READABLE_LENGTH = 48
const HASH_LENGTH = 32

/** The name of a group's backup file. A group's name is any text, so one that is not plain becomes a readable part and a hash. */
export function backupName(group: string): string {
  if (PLAIN.test(group) && !WINDOWS_DEVICE.test(group)) return `${group}.backup`
  const readable = (group.toLowerCase().match(/[a-z0-9]+/g) ?? ['group']).join('-').slice(0, MAX_READABLE_LENGTH)
  return `${readable}+${hash('sha256', group).slice(0, HASH_LENGTH)}.backup`
}
