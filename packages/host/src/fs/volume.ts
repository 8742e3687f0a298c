/** Tells a volume from storage that ends with its container. */
import { closeSync, existsSync, fstatSync, openSync, statfsSync } from 'node:fs'
import { dirname, parse, resolve } from 'node:path'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { readFile } from './without-pool.js'

/** The types that Linux reports for tmpfs and ramfs. */
const IN_MEMORY = new Set([0x01021994, 0x858458f6])

/** Throws DATA_DIRECTORY if the directory is on the root file system or in memory. It need not exist, and is not created. */
export async function requireVolume(directory: string): Promise<void> {
  let existing = resolve(directory)
  while (!existsSync(existing) && dirname(existing) !== existing) existing = dirname(existing)
  const isInMemory = IN_MEMORY.has(statfsSync(existing).type)
  if (!isInMemory && (await mountOf(existing)) !== (await mountOf(parse(process.execPath).root))) return
  throw new BalsaError(
    'DATA_DIRECTORY',
    `${resolve(directory)} is ${isInMemory ? 'in memory' : 'on the root file system'}, not on a volume`,
    {
      hint: 'Mount the volume at this path or above it. To run without one on purpose, turn off requireVolume (balsad: --require-volume).',
    },
  )
}

/** Identifies the mount that holds a directory. Prefers Linux's mount id, because a bind mount may share its device with the root. */
async function mountOf(directory: string): Promise<string> {
  let descriptor: number
  try {
    descriptor = openSync(directory, 'r')
  } catch (cause) {
    throw new BalsaError('DATA_DIRECTORY', `cannot tell whether ${directory} is on a volume: ${messageOf(cause)}`, { cause })
  }
  try {
    const info = await readFile(`/proc/self/fdinfo/${descriptor}`).then(String, () => '')
    return /^mnt_id:.*/m.exec(info)?.[0] ?? `device ${fstatSync(descriptor).dev}`
  } finally {
    closeSync(descriptor)
  }
}
