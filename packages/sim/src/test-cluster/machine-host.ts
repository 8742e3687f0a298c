import type { AnyStateMachine } from '@balsa/raft/internal'
import type { Life } from '../world/sim-member.js'
import type { Settle } from '../world/world.js'

/** The state machine of one incarnation. */
export interface StartedMachine {
  /** The user's object, for `fingerprint`. */
  readonly own: AnyStateMachine
  /** What the replica calls. */
  readonly machine: AnyStateMachine
  /** Called when the incarnation has ended. May return a promise. */
  end(): unknown
}

/** Starts state machines that need more than the simulation has, such as real files. */
export interface MachineHost {
  /** Also waits for the machines' real I/O. */
  readonly settle: Settle
  start(life: Life): Promise<StartedMachine>
  /** Called when all incarnations have ended. */
  close(): Promise<void>
}

/** The key under which the options of `TestCluster.open` hold a host, in place of `machine`. */
export const MACHINE_HOST: unique symbol = Symbol('machine host')
