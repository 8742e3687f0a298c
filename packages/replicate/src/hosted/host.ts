import { boundLogger, outsideContext } from '@balsa/host/internal'
import { configError, HOST_OPTIONS, type Host as MachineHost, type HostOptions, isObject, openMachineHost } from '@balsa/node/internal'
import { checkOptions, type OptionKinds } from '@balsa/util/internal'
import { type Commands, DEFINITION_OPTIONS } from '../program.js'
import type { ProgramHost, ProgramHostOptions } from './host-types.js'

type AnyProgramOptions = ProgramHostOptions<object, Commands<never>>

const { stateMachine: _, exactlyOnce: _once, forwarding: _forward, divergenceCheckMs: _check, busyPolling: _poll, ...SHARED } = HOST_OPTIONS
const OPTIONS: OptionKinds<AnyProgramOptions> = { ...SHARED, ...DEFINITION_OPTIONS, deadlineMs: 'number' }

/**
 * Starts a host that runs a program once for each tenant, and begins to open the tenants that it had. Resolves when it runs, or with `join`
 * has joined.
 * @throws As `replicate`.
 */
function open<State extends object, Defined extends Commands<State>, Named = unknown>(
  options: ProgramHostOptions<State, Defined, Named>,
): Promise<ProgramHost<State, Defined, Named>>
/**
 * Starts a host with a state machine for each group, and begins to open the groups that it had. Resolves when it runs, or with `join` has
 * joined.
 * @throws As `Replica.open`.
 */
function open<Result, Query, Answer>(options: HostOptions<Result, Query, Answer>): Promise<Host<Result, Query, Answer>>
async function open(options: AnyProgramOptions | HostOptions): Promise<unknown> {
  if (!isObject(options) || !('commands' in options || 'initial' in options)) return openMachineHost(options)
  if ('stateMachine' in options) throw configError('Host.open: pass either stateMachine, or initial and commands')
  checkOptions('Host.open', options, OPTIONS, 'CONFIG')
  const bound = { ...options, ...boundLogger(options) }
  const { openProgramHost } = await import('./open-program-host.js')
  return outsideContext(() => openProgramHost(bound))
}

/** Runs many Raft groups on one port and in one directory. */
export type Host<Result = unknown, Query = unknown, Answer = unknown> = MachineHost<Result, Query, Answer>

/** Opens hosts, which run many groups each. */
export const Host: {
  /** Starts a host, with a program for each tenant or a state machine for each group. */
  open: typeof open
} = { open }
