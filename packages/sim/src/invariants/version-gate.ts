import { decodeCommand, requiredVersion } from '@balsa/machine/internal'
import { type Effects, EntryType, type RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/** Checks that a leader appends only commands that every member's release can apply, including the releases of stopped members. */
export class VersionGate implements Observer {
  readonly name = 'version-gate'
  readonly #maxVersionOf: (id: number) => number

  constructor(maxVersionOf: (id: number) => number) {
    this.#maxVersionOf = maxVersionOf
  }

  effects({ member }: Life, core: RaftCore, { persist }: Effects): void {
    if (persist === null || core.role !== 'leader') return
    for (const { type, index, payload } of persist.entries) {
      if (type !== EntryType.command) continue
      const command = decodeCommand(payload)
      const version = Math.max(requiredVersion(command), command.type === 'epoch' ? command.clusterVersion : 0)
      const old = core.configuration.members.find(({ id }) => this.#maxVersionOf(id) < version)
      if (old !== undefined)
        violate(member.world, this.name, `leader ${member.id} appended ${command.type} at ${index}, which member ${old.id} cannot apply`)
    }
  }
}
