/** What the list of groups records about a host. */
import type { MemberId } from '../base/types.js'
import type { Relocation } from './relocations.js'

/** What a host says about itself. It stays known while the host is down. */
export interface Declaration {
  readonly host: string
  readonly maxGroups: number
  readonly zone?: string | undefined
  /** The lowest `machineVersion` of the state machines that its process has created. */
  readonly machineVersion: number
}

/** One call of `removeHost`. It is kept after the removal, because a command that places a member there may still be on its way. */
export interface Removal {
  readonly id: number
  readonly host: string
  readonly hostIds: readonly MemberId[]
  /** The host's drain, which a later host of the same name must not inherit. It returns if the removal is cancelled. */
  readonly drain?: Relocation
}
