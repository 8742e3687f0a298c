import { guardMethods, outsideContext } from '@balsa/host/internal'
import { checkOptions } from '@balsa/util/internal'
import { type Commands, type Definition, DEFINITION_OPTIONS } from '../program.js'
import type { Tenant } from './host-types.js'

/** Options of {@link testHost}. */
export interface TestHostOptions<State, Defined, Named = unknown> extends Definition<State, Defined, Named> {
  /** The initial value of `timers.now()`, which moves only with `advance`. Default: the current time. */
  readonly now?: Date | number
}

/** An in-memory host for unit tests, with a clock that the test advances. */
export interface TestHost<Defined, Named = unknown> extends AsyncDisposable {
  /** Creates a tenant. Throws GROUP_EXISTS or INVALID. */
  create(name: string): Promise<void>
  /** Deletes a tenant. Throws GROUP_UNKNOWN. */
  delete(name: string): Promise<void>
  /** Returns the calls of a tenant. */
  tenant(name: string): Tenant<Defined, Named>
  /**
   * Advances time by `ms` milliseconds (default 0), and runs each timer and retry that becomes due at its time. Request ids age too.
   * @throws INVALID unless `ms` is a finite number of at least 0; STOPPED if the host is closed.
   */
  advance(ms?: number): Promise<void>
  /** The errors that the host has logged, such as a timer's. In production they go to the logger, or become process warnings. */
  readonly warnings: readonly string[]
  /** Stops the host, and ends the subscriptions. */
  close(): Promise<void>
}

/**
 * Opens a host for a unit test. It runs the production code in memory, with one member for each tenant, and uses no files or ports.
 * @example
 * await using host = await testHost({ initial: { n: 0 }, commands: { add: (state, by: number) => (state.n += by) } })
 * await host.create('acme')
 * await host.tenant('acme').commands.add(2)
 * await host.advance(600_000)
 * @throws CONFIG for invalid options.
 */
export async function testHost<State extends object, Defined extends Commands<State>, Named = unknown>(
  options: TestHostOptions<State, Defined, Named>,
): Promise<TestHost<Defined, Named>> {
  checkOptions('testHost', options, { ...DEFINITION_OPTIONS, now: 'any' }, 'CONFIG')
  const { openTestHost } = await import('./open-test-host.js')
  return guardMethods(await outsideContext(() => openTestHost<Defined, Named>(options)))
}
