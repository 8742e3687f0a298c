import type { MemberPorts } from '@balsa/raft/internal'
import { freeDiskBytes } from '../fs/disk-space.js'
import { fileThreads } from '../fs/file-threads.js'
import { fileSystemOn } from '../fs/node-file-system.js'
import { crc32 } from '../runtime/crc32.js'
import { NodeClock } from '../runtime/node-clock.js'
import { NodeRandom } from '../runtime/node-random.js'
import { bootId } from './boot-id.js'

/** The file system, clock and randomness ports of a member on Node.js. `beforeChange` throws to refuse a change to a file. */
export const nodePorts = (
  directory: string,
  beforeChange?: () => void,
): Pick<MemberPorts, 'directory' | 'fileSystem' | 'crc32' | 'clock' | 'random' | 'freeBytes'> & { readonly bootId: string } => ({
  bootId: bootId(),
  directory,
  fileSystem: fileSystemOn({ calls: fileThreads()?.calls, beforeChange }),
  freeBytes: freeDiskBytes,
  crc32,
  clock: new NodeClock(),
  random: new NodeRandom(),
})
