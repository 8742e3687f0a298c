/** `balsactl snapshot convert`: converts a backup to etcd's format, for `etcdutl snapshot restore`. */
import { lstat, open, realpath, rename, rm } from 'node:fs/promises'
import { type AuthState, endKeysBy, KvStateMachine } from '@balsa/machine/internal'
import { readSaved, type SavedSnapshot, syncName } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { escapeControl, Passwords, usersWithoutBcrypt, withScratchTables, writeEtcdSnapshot } from '@balsa/server/internal'
import { inputLines, sourceName } from '../input.js'
import { untilInterrupted } from '../interrupt.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { json } from '../output.js'
import { withStatusLine } from '../status-line.js'
import { UsageError } from '../text.js'

export interface ConvertFlags extends CommonFlags {
  readonly passwords?: string
}

interface Conversion {
  readonly saved: SavedSnapshot
  readonly hashes: ReadonlyMap<string, Uint8Array>
  readonly signal: AbortSignal
  readonly onProgress: (detail: string) => void
}

const MAX_LINE_LENGTH = 4096

export async function convert(source: string, target: string, flags: ConvertFlags, io: Io): Promise<ExitCode> {
  const { output } = commonOptions(flags, io)
  const partial = `${target}.part`
  if ((await lstat(target).catch(() => null)) !== null) throw new UsageError(`${target} exists; choose another path`)
  const hashes = flags.passwords === undefined ? new Map<string, Uint8Array>() : await readPasswords(flags.passwords, io)
  const { revision, keys, auth } = await withStatusLine(io, 'converting the snapshot', async (_io, onProgress) => {
    const saved = await readSaved(source)
    if (saved.isReplicatedValue === true)
      throw new UsageError(`${source} is a backup of replicate() or of a Replica, which has no keys; only a store can move to etcd`)
    if ((await realpath(source)) === (await realpath(partial).catch(() => null)))
      throw new UsageError(`${source} has the name of the temporary file for ${target}; rename it, or choose another target`)
    // A killed conversion leaves this file behind. Do not reuse it: it may belong to another user, who could then read the password hashes.
    await rm(partial, { force: true })
    const file = await open(partial, 'wx', 0o600)
    try {
      const written = await untilInterrupted((signal) =>
        write({ saved, hashes, signal, onProgress }, partial, (chunk) => file.writeFile(chunk)).catch((cause: unknown) => {
          throw signal.aborted ? new BalsaError('ABORTED', `interrupted: ${target} was not written`, { cause }) : cause
        }),
      )
      await file.sync()
      await rename(partial, target)
      await syncName(target)
      return written
    } finally {
      await file.close()
      await rm(partial, { force: true })
    }
  })
  const needPassword = usersWithoutBcrypt(auth)
  if (needPassword.length > 0)
    io.err(
      `Warning: etcd cannot check the passwords of ${escapeControl(needPassword.join(', '))}. ` +
        'Convert again with --passwords, or let root set them in etcd if root can log in.\n',
    )
  const result = { file: target, revision, keys, needPassword }
  await io.out(
    output === 'json' ? json(result) : `${escapeControl(target)}: revision ${revision}, ${keys} keys, for etcdutl snapshot restore\n`,
  )
  return EXIT.ok
}

/** Writes the snapshot in etcd's format. Resolves to what it contains. */
function write(
  { saved, hashes, signal, onProgress }: Conversion,
  scratch: string,
  append: (chunk: Uint8Array) => Promise<void>,
): Promise<{ readonly revision: number; readonly keys: number; readonly auth: AuthState }> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for await (const chunk of saved.chunks(`${scratch}-import.tmp`)) {
      signal.throwIfAborted()
      onProgress(`read ${Math.floor((bytes += chunk.length) / 1e6)} MB`)
      yield chunk
    }
  }
  return withScratchTables(scratch, async (backend) => {
    const machine = new KvStateMachine({ backend })
    await machine.restore(chunks())
    await endKeysBy(machine, backend, Date.now())
    const users = new Map(machine.guard.state.users)
    for (const [name, passwordHash] of hashes) {
      const user = users.get(name)
      if (user === undefined) throw new UsageError(`--passwords: the backup has no user ${JSON.stringify(name)}`)
      users.set(name, { ...user, passwordHash })
    }
    const auth = { ...machine.guard.state, users }
    await append(await writeEtcdSnapshot(backend, scratch, { auth, signal, onProgress, write: append }))
    return { revision: machine.revision, keys: machine.query({ type: 'stats' }).keys, auth }
  })
}

/** Reads a file of `NAME:PASSWORD` lines and hashes the passwords. Error messages never quote a line. */
async function readPasswords(file: string, io: Io): Promise<ReadonlyMap<string, Uint8Array>> {
  const hashes = new Map<string, Uint8Array>()
  const passwords = new Passwords()
  let number = 0
  const refuse = (cause: unknown): never => {
    throw new UsageError(`${sourceName(file)}: line ${number}: ${messageOf(cause)}`)
  }
  try {
    for await (const line of inputLines(file, io.stdin, MAX_LINE_LENGTH)) {
      number++
      if (line.trim() === '') continue
      const [, name = '', password = ''] = /^([^:]+):(.+)\r?$/.exec(line) ?? refuse('expected NAME:PASSWORD')
      hashes.set(name, await passwords.hashForEtcd(password).catch(refuse))
    }
    return hashes
  } finally {
    await passwords.close()
  }
}
