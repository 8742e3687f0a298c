import { EtcdClient } from '@balsa/client'
import { type Comparison, Migration, type MigrationProgress } from '@balsa/client/internal'
import { crc32, NodeClock, NodeRandom, type TlsOptions } from '@balsa/host'
import { NodeHttp2Dialer } from '@balsa/node/internal'
import { AuthService } from '@balsa/proto/etcdserverpb'
import { BalsaError } from '@balsa/raft'
import { escapeControl } from '@balsa/server/internal'
import { untilInterrupted } from '../interrupt.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { type CommonFlags, hasSecretFile, type CommonOptions, commonOptions, readEndpoints, readLogin } from '../options.js'
import { json } from '../output.js'
import { wholeNumber } from '../selection.js'
import { UsageError } from '../text.js'
import { readTls } from '../tls.js'

export interface MigrateFlags extends CommonFlags {
  readonly from?: string
  readonly to?: string
  readonly fromCacert?: string
  readonly fromCert?: string
  readonly fromKey?: string
  readonly toCacert?: string
  readonly toCert?: string
  readonly toKey?: string
  readonly fromUser?: string
  readonly toUser?: string
  readonly prefix?: string
  readonly once?: boolean
  readonly finish?: boolean
  readonly batch?: string
  readonly force?: boolean
  readonly allowLowerRevisions?: boolean
}

/** The largest --batch: etcd's default limit of operations per transaction, minus one for the migration's progress record. */
const MAX_BATCH = 127
/** The default timeout per call. It is long because one call may carry many keys. */
const CALL_MS = 15_000
/** Intervals between progress lines: on a terminal, where each overwrites the last, and in a log. */
const TERMINAL_LINE_MS = 250
const LOG_LINE_MS = 5000
const NOT_COMPACTED = 'Warning: the target was not compacted. Restart clients that resume watches or lists from a revision of the source.\n'
const NO_AUTHENTICATION =
  'Warning: the source has authentication, but the target has none: any client that reaches it can read and write all keys. ' +
  'Users and roles are not copied.\n'

/** Whether the cluster has authentication enabled. Returns null if the cluster cannot report this, as with etcd 3.4. */
async function hasAuthentication(client: EtcdClient): Promise<boolean | null> {
  try {
    return (await client.call(AuthService.methods.AuthStatus, {})).enabled
  } catch (error) {
    return error instanceof BalsaError && (error.code === 'PERMISSION_DENIED' || error.code === 'UNAUTHENTICATED') ? true : null
  }
}

/** Reads the endpoints and the TLS files of both clusters. Throws UsageError. */
function readSides(flags: MigrateFlags) {
  if (flags.from === undefined || flags.to === undefined)
    throw new UsageError('--from and --to are required: the endpoints (host:port) of each cluster')
  if (hasSecretFile(flags)) throw new UsageError('migrate needs client ports, and cannot use --secret-file or --dotenv')
  const [sources, targets] = [readEndpoints(flags.from, '--from'), readEndpoints(flags.to, '--to')]
  const tls = readTls(flags, [...sources, ...targets])
  const sourceTls = { ...tls, ...readTls({ cacert: flags.fromCacert, cert: flags.fromCert, key: flags.fromKey }, sources, '--from-') }
  const targetTls = { ...tls, ...readTls({ cacert: flags.toCacert, cert: flags.toCert, key: flags.toKey }, targets, '--to-') }
  return { sources, targets, sourceTls, targetTls }
}

function readBatch(text: string | undefined): number {
  const batch = wholeNumber(text, '--batch') ?? 1
  if (batch < 1 || batch > MAX_BATCH) throw new UsageError(`--batch must be between 1 and ${MAX_BATCH}`)
  return batch
}

export async function migrate(flags: MigrateFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const { once = false, finish = false, force = false } = flags
  const { sources, targets, sourceTls, targetTls } = readSides(flags)
  if (finish && !once) throw new UsageError('--finish requires --once; without --once, Ctrl-C finishes the migration')
  const batch = readBatch(flags.batch)
  const clock = new NodeClock()
  const random = new NodeRandom()
  const open = (endpoints: readonly string[], sideTls: TlsOptions, user: string | undefined, flag: string): EtcdClient =>
    EtcdClient.open({
      endpoints,
      login: user === undefined ? options.login : readLogin(user, io, flag),
      clock,
      random,
      dialer: new NodeHttp2Dialer(sideTls),
      deadlineMs: flags.timeout === undefined ? CALL_MS : options.timeoutMs,
    })
  const [from, to] = [open(sources, sourceTls, flags.fromUser, '--from-user'), open(targets, targetTls, flags.toUser, '--to-user')]
  const lines = new ProgressLines(io, clock)
  let migration: Migration | null = null
  try {
    const prefix = Buffer.from(flags.prefix ?? '')
    migration = await Migration.open({
      from,
      to,
      clock,
      random,
      crc32,
      prefix,
      batch,
      force,
      allowLowerRevisions: flags.allowLowerRevisions === true,
      onProgress: (progress) => lines.show(progress),
    })
    const requiresLogin = async (client: EtcdClient, user?: string): Promise<boolean> =>
      (await hasAuthentication(client)) ?? (user ?? options.login) !== null
    if ((await requiresLogin(from, flags.fromUser)) && !(await requiresLogin(to, flags.toUser))) io.err(NO_AUTHENTICATION)
    if (migration.revision > 0) io.err(`balsactl migrate: resuming after revision ${migration.revision} of the source\n`)
    const compared = await run(migration, once, io)
    const isLast = finish || !once
    const comparison = isLast ? await migration.confirm(compared) : compared
    lines.end()
    if (comparison.equal && isLast) {
      await migration.finish()
      if (!migration.compacted) io.err(NOT_COMPACTED)
    }
    await io.out(report(migration, comparison, options))
    return comparison.equal ? EXIT.ok : EXIT.failed
  } finally {
    lines.end()
    migration?.close()
    await Promise.all([from.close(), to.close()])
  }
}

async function run(migration: Migration, once: boolean, io: Io): Promise<Comparison> {
  await untilInterrupted(async (signal) => {
    try {
      await migration.copy(signal)
      if (once) return
      io.err('balsactl migrate: everything is copied; following. Stop all writers of the source, then press Ctrl-C\n')
      await migration.follow(signal)
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'ABORTED' || !signal.aborted) throw error
      throw new BalsaError('ABORTED', 'interrupted before everything was copied', {
        hint: 'Run the same command again to resume.',
        cause: error,
      })
    }
  })
  // A final pass copies the few remaining changes. It also finds any differences that no watch event reported.
  return migration.copyAndCompare()
}

class ProgressLines {
  readonly #io: Io
  readonly #clock: NodeClock
  #nextMs = 0
  #open = false

  constructor(io: Io, clock: NodeClock) {
    this.#io = io
    this.#clock = clock
  }

  show({ phase, done, total, revision }: MigrationProgress): void {
    const nowMs = this.#clock.now()
    if (nowMs < this.#nextMs) return
    const { stdoutIsTerminal } = this.#io
    this.#nextMs = nowMs + (stdoutIsTerminal ? TERMINAL_LINE_MS : LOG_LINE_MS)
    const what = phase === 'following' ? 'revisions' : 'keys'
    const line = `${phase}: ${done}${total === null ? '' : ` of ${total}`} ${what}, up to revision ${revision}`
    this.#io.err(stdoutIsTerminal ? `\r${line.padEnd(72)}` : `balsactl migrate: ${line}\n`)
    this.#open = stdoutIsTerminal
  }

  end(): void {
    if (this.#open) this.#io.err('\n')
    this.#open = false
  }
}

function report({ copied, deleted, followed, leases }: Migration, comparison: Comparison, { output }: CommonOptions): string {
  const { equal, fromRevision, toRevision, fromKeys, toKeys, fromHash, toHash, differing } = comparison
  if (output === 'json') {
    const keys = differing.map((key) => Buffer.from(key).toString('base64'))
    const sides = {
      from: { revision: fromRevision, keys: fromKeys, hash: hashText(fromHash) },
      to: { revision: toRevision, keys: toKeys, hash: hashText(toHash) },
    }
    return json({ equal, copied, deleted, followed, leases, ...sides, differing: keys })
  }
  const done = `copied ${copied} keys, deleted ${deleted}, followed ${followed} revisions, mapped ${leases} leases\n`
  const sides = `source: ${fromKeys} keys at revision ${fromRevision}, hash ${hashText(fromHash)}\ntarget: ${toKeys} keys at revision ${toRevision}, hash ${hashText(toHash)}\n`
  const verdict = equal
    ? 'both are equal\n'
    : `THEY DIFFER, first in: ${differing.map((key) => escapeControl(Buffer.from(key).toString('utf8'))).join(' ')}\n`
  return `${done}${sides}${verdict}`
}

const hashText = (hash: number): string => hash.toString(16).padStart(8, '0')
