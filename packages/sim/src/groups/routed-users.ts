/** The callers that use `host.client` on any host. Each host keeps its clients, until one says that its group is gone. */
import { BalsaError } from '@balsa/raft'
import type { GroupClient } from '@balsa/raft/internal'
import { encodeNumbers, type GroupRecord, type GroupRecords, WITH_SERIAL } from './group-records.js'
import type { SimHost } from './sim-host.js'

interface Kept {
  readonly client: GroupClient
  /** The first id of the group that has served it. */
  firstId?: number
}

type Call = (client: GroupClient, limit: { readonly untilMs: number }) => Promise<{ record: GroupRecord | undefined; length: number }>

export class RoutedUsers {
  readonly #records: GroupRecords
  readonly #kept = new WeakMap<SimHost, Map<string, Kept>>()

  constructor(records: GroupRecords) {
    this.#records = records
  }

  write(host: SimHost, name: string, timeoutMs: number): Promise<void> {
    const records = this.#records
    const command = records.nextNumber()
    const recordOf = (): GroupRecord | undefined => records.byId.values().find(({ applied }) => applied.includes(command))
    records.routed.set(command, name)
    return this.#check(host, name, timeoutMs, async (client, limit) => {
      try {
        const length = (await client.propose(encodeNumbers([command]), limit)).result as number
        const record = recordOf()
        if (record?.applied[length - 1] !== command) records.violate(`the command ${command} is not at position ${length - 1} of ${name}`)
        if (
          !host.list.groups
            .get(name)
            ?.votes.flat()
            .some((member) => member.host === host.name)
        )
          records.world.coverage.hit('group written on a host without a member')
        return { record, length }
      } catch (error) {
        if (!(error instanceof BalsaError) || error.family !== 'refused') throw error
        if (!records.routed.delete(command))
          records.violate(`the command ${command} of ${name} was applied, but refused with ${error.code}`)
        throw error
      }
    })
  }

  read(host: SimHost, name: string, timeoutMs: number): Promise<void> {
    return this.#check(host, name, timeoutMs, async (client, limit) => {
      const answer = (await client.read(WITH_SERIAL, limit)) as number
      return { record: [...this.#records.byId.values()][Math.floor(answer / WITH_SERIAL)], length: answer % WITH_SERIAL }
    })
  }

  /** Any group of that name may serve the call, so the checks of all begin. */
  #check(host: SimHost, name: string, timeoutMs: number, call: Call): Promise<void> {
    const checks = new Map(this.#records.byId.values().map((record) => [record, record.begin()]))
    const clients = this.#kept.getOrInsertComputed(host, () => new Map())
    return host.call(timeoutMs, async (groups, limit) => {
      const kept = clients.getOrInsertComputed(name, () => ({ client: groups.client(name) }))
      const { record, length } = await call(kept.client, limit).catch((error: unknown) => {
        if (error instanceof BalsaError && error.code === 'GROUP_UNKNOWN') clients.delete(name)
        throw error
      })
      if (record === undefined) return
      kept.firstId ??= record.firstId
      if (record.name !== name || record.firstId !== kept.firstId)
        record.violate('deleted-group-stays-gone', `has served the client of another group ${name}`)
      checks.get(record)?.(length)
      record.seen = Math.max(record.seen, length)
    })
  }
}
