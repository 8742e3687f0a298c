/** What all screens share. */
import type { ClusterReport } from '@balsa/server'
import type { Commands } from '../commands.js'
import type { Gateway } from '../gateway.js'
import type { Samples } from '../samples.js'
import type { Value } from '../value.js'

/** The newest answer, and why there is no newer one. */
export interface Seen {
  readonly report: ClusterReport | null
  readonly trouble: string | null
}

export interface Context {
  readonly gateway: Gateway
  readonly commands: Commands
  readonly seen: Value<Seen>
  readonly samples: Samples
  /** Time of the newest sample. */
  readonly sampledAtMs: Value<number>
  readonly mayChange: Value<boolean>
  /** Changes whenever somebody else is logged in. */
  readonly login: Value<number>
  /** What to tell a person. Asks for a log-in where that helps. */
  readonly explain: (error: unknown) => string
}

export interface Screen {
  readonly element: HTMLElement
  /** Called each time when it comes to the front, or its place in the address changes. */
  show?(place: string, key: string): void
}
