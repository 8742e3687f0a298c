import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { isatty } from 'node:tty'
import { NodeClock } from '@balsa/host'
import { BalsaError } from '@balsa/raft'
import { errorFields, type Logger } from '@balsa/raft/internal'
import { codeOf, messageOf } from '@balsa/util/internal'
import { formatId, Member, VERSION } from '@balsa/server'
import {
  createLogger,
  type EmbeddingOptions,
  escapeControl,
  type MemberTls,
  openMemberTls,
  parseConfig,
  type ServerConfig,
} from '@balsa/server/internal'
import { daemonHelp, daemonVersion } from './help.js'
import { openLogTargets } from './log-output.js'
import { startingPoint } from './starting-point.js'
import { notifyReady } from './systemd.js'

/** Exit codes of balsad. */
const EXIT = { ok: 0, fatal: 1, configuration: 2 } as const

/** Failures to listen that may pass: the port's previous user exits, or the address or its name appears late at boot. */
const PASSING_CAUSES = new Set<unknown>(['EADDRINUSE', 'EADDRNOTAVAIL', 'EAI_AGAIN', 'ENOTFOUND'])

/** Supervisors do not restart after `EXIT.configuration`, so it is only for errors that a restart cannot cure. */
const exitCodeOf = (error: unknown): number =>
  error instanceof BalsaError && error.code === 'CONFIG' && !PASSING_CAUSES.has(codeOf(error.cause)) ? EXIT.configuration : EXIT.fatal

/** A signal within this time of the first is a duplicate: the terminal and a wrapper such as npm or timeout both deliver one Ctrl-C. */
const SAME_SIGNAL_MS = 500
const EXIT_GRACE_MS = 2000
/**
 * The signals that stop the member. SIGHUP is included only if a standard stream is a terminal, so that the member survives it under
 * `nohup`. `nohup` redirects the streams and also ignores SIGHUP, but Node.js undoes the latter.
 */
const STOP_SIGNALS: readonly NodeJS.Signals[] = [0, 1, 2].some(isatty) ? ['SIGTERM', 'SIGINT', 'SIGHUP'] : ['SIGTERM', 'SIGINT']

/** Handles signals during startup, when it is safe to exit at once. Without a handler, PID 1 in a container would ignore them. */
const exitImmediately = (): never => process.exit(EXIT.ok)

/** Formats a fatal error and its hint as one line. */
export function fatalLine(error: unknown): string {
  if (!(error instanceof BalsaError)) return escapeControl(`balsad: ${messageOf(error)}`)
  const hint = error.hint === undefined ? '' : `${error.message.endsWith('?') ? '' : '.'} ${error.hint}`
  return escapeControl(`balsad: ${error.code}: ${error.message}${hint}`)
}

/** The line printed on standard output once the member is ready. */
export function readyLine(
  { advertiseClientUrls: [url] = [], advertisePeer }: Pick<ServerConfig, 'advertiseClientUrls' | 'advertisePeer'>,
  member: Pick<Member, 'status' | 'dataDir'>,
): string {
  const { name, memberId, clusterId, members } = member.status()
  const role = members.find(({ id }) => id === memberId)?.role ?? 'voter'
  // Name the role unless it is voter.
  const kind = role === 'voter' ? 'member' : role
  const ids = `${kind} ${formatId(memberId)}, cluster ${formatId(clusterId)} of ${members.length}`
  return `ready: ${name} (${ids}), clients and web console at ${url}, peers at ${advertisePeer}, data in ${escapeControl(member.dataDir)}, pid ${process.pid}`
}

/** Runs `balsad` until a signal or a fatal error ends it. Sets the process's exit code. */
export async function runDaemon(args: readonly string[]): Promise<void> {
  if (args.some((argument) => /^--?h(?:elp)?$/.test(argument))) return void process.stdout.write(daemonHelp())
  if (args.some((argument) => /^--?version$/.test(argument))) return void process.stdout.write(daemonVersion())
  // A closed output pipe must not stop the member.
  process.stdout.on('error', () => undefined)
  process.stderr.on('error', () => undefined)
  // Ignore SIGUSR1, which log rotation tools commonly send. By default it opens the Node.js debugger to every local user.
  process.on('SIGUSR1', () => undefined)
  process.on('SIGHUP', () => undefined)
  for (const signal of STOP_SIGNALS) process.on(signal, exitImmediately)
  let logger: Logger | null = null
  process.on('uncaughtException', (error) => {
    logger?.error(
      { ...errorFields(error), ...(error.stack === undefined ? {} : { stack: error.stack }) },
      'exiting after an uncaught exception',
    )
    process.stderr.write(`${fatalLine(error)}\n`)
    // Exit even if that line is still buffered for a full pipe: the member must not serve any more requests.
    process.exit(EXIT.fatal)
  })
  try {
    const config = parseConfig(args, process.env, (dataDir) => existsSync(join(dataDir, 'identity')))
    const log = openLogTargets(
      config.logOutputs ?? [],
      (lines) => logger?.warn({ lines }, 'dropped log lines that could not be written'),
      config.logRotation,
    )
    process.on('SIGUSR1', log.reopen)
    logger = createLogger({
      level: config.logLevel,
      format: config.logFormat,
      base: { member: config.name },
      write: log.write,
    })
    await runMember(config, logger)
    if (process.stderr.writableLength + process.stdout.writableLength > 0) exitSoon()
  } catch (error) {
    process.stderr.write(`${fatalLine(error)}\n`)
    exitSoon()
    process.exitCode = exitCodeOf(error)
  }
}

/** Forces the exit after a grace period, so that a full pipe or a handle leaked by a failed member cannot keep the process alive. */
function exitSoon(): void {
  for (const signal of STOP_SIGNALS) process.removeListener(signal, exitImmediately)
  setTimeout(() => process.exit(), EXIT_GRACE_MS).unref()
}

async function runMember(config: ServerConfig, logger: Logger): Promise<void> {
  // Warn about settings that have no effect, whatever the log level.
  for (const warning of config.warnings) logger[config.logLevel === 'error' ? 'error' : 'warn']({}, warning)
  const tls = await openMemberTls(config, { clock: new NodeClock(), logger })
  try {
    await runWith(tls, config, logger)
  } finally {
    tls.close()
  }
}

async function runWith(tls: MemberTls, config: ServerConfig, logger: Logger): Promise<void> {
  const certificates = tls.clientTls?.source.current
  const clientTls = certificates === undefined ? null : { ...certificates, ...certificates.outgoing }
  const embedding: EmbeddingOptions = { findPlace: (_, probes) => startingPoint(config, { logger, tls: clientTls, ...probes }) }
  const member = await Member.start({ ...config, ...embedding, ...tls, logger, waitForSpace: true, allowRename: true })
  const start = member.status()
  logger.info(
    {
      memberId: formatId(start.memberId),
      clusterId: formatId(start.clusterId),
      dataDir: member.dataDir,
      clients: member.clientAddress,
      version: VERSION,
      pid: process.pid,
    },
    'started: waiting for a leader',
  )
  const stopped = stopOnSignals(member, logger)
  void member.whenReady().then(() => {
    if (!member.readiness.ready) return
    // This is etcd's log message, which wrapper scripts wait for.
    logger.info({ clients: member.clientAddress }, 'ready to serve client requests')
    process.stdout.write(`${readyLine(config, member)}\n`)
    void notifyReady(process.env['NOTIFY_SOCKET'], logger)
  })
  const fatal = await member.stopped
  if (fatal === null) return stopped
  // The member has failed, and so far only /healthz reports that. Close it and exit, so that a supervisor sees the failure.
  await member.close().catch(() => undefined)
  throw fatal
}

/** Resolves when a signal has stopped the member. */
function stopOnSignals(member: Member, logger: Logger): Promise<void> {
  return new Promise((resolve, reject) => {
    let firstSignalMs: number | null = null
    const stop = (signal: NodeJS.Signals): void => {
      const nowMs = performance.now()
      if (firstSignalMs !== null && nowMs - firstSignalMs < SAME_SIGNAL_MS) return
      if (firstSignalMs !== null) process.exit(EXIT.fatal)
      firstSignalMs = nowMs
      logger.info({ signal }, 'stopping; a second signal ends the process at once')
      member.close().then(() => {
        logger.info({}, 'stopped')
        for (const each of STOP_SIGNALS) process.removeListener(each, stop)
        resolve()
      }, reject)
    }
    for (const signal of STOP_SIGNALS) process.on(signal, stop).removeListener(signal, exitImmediately)
  })
}
