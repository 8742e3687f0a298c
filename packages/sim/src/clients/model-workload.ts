import { decodeCommand, KvStateMachine, NaiveStore, type RangeAnswer, type RangeRequest } from '@balsa/machine/internal'
import { type AppliedCommand, SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import type { KvMembers } from '../world/kv-members.js'
import type { Life } from '../world/sim-member.js'
import type { World } from '../world/world.js'
import { DirectClient } from './direct-client.js'
import type { ExclusiveWorkload } from './exclusive-workload.js'
import { RandomCommands } from './random-commands.js'

const DEADLINE_MS = 500

/** Serializes a value as JSON with sorted fields, so that field order does not affect comparisons. */
const canonical = (root: unknown): string =>
  JSON.stringify(root, (_, value: unknown) => {
    if (typeof value === 'bigint' || value instanceof Uint8Array) return String(value)
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
  })

/**
 * Sends random commands to random members, and replays the committed log in the reference model. After every entry, each member's result
 * and its response to a random range request must match the model's, whatever restarts and snapshots it went through.
 */
export class ModelWorkload implements ExclusiveWorkload {
  readonly name = 'data-model'
  readonly #model = new NaiveStore()
  readonly #commands: RandomCommands
  readonly #expected = new Map<number, { readonly request: RangeRequest; readonly text: string }>()

  constructor(seed: number) {
    this.#commands = new RandomCommands(new SeededRandom(seed), () => this.#model.revision)
  }

  caller(world: World, members: KvMembers): () => Promise<unknown> {
    const client = new DirectClient(world, members, 'root')
    return () => client.execute(this.#commands.command(), DEADLINE_MS)
  }

  applied({ member, service }: Life, { index, timeMs, command }: AppliedCommand, _fingerprint: string, result: unknown): void {
    let expected = this.#expected.get(index)
    if (expected === undefined) {
      // Copy the member's epoch into the model, because an epoch id may derive from the state hash, which the model lacks.
      this.#model.epoch = service?.machine instanceof KvStateMachine ? service.machine.epoch : null
      const modelResult = this.#model.apply(index, timeMs, decodeCommand(command))
      const request = this.#commands.request()
      expected = { request, text: canonical([modelResult, this.#model.range(request)]) }
      this.#expected.set(index, expected)
      member.world.coverage.hit(`model ${modelResult.type}`)
    }
    const range = service?.machine.query({ type: 'range', request: expected.request, maxBytes: Infinity }) as RangeAnswer
    const found = canonical([result, range.refusal ?? range.result])
    if (found === expected.text) return
    const asked = canonical([decodeCommand(command), expected.request])
    violate(member.world, this.name, `at ${index}, member ${member.id} answers ${asked} with ${found}, the model with ${expected.text}`)
  }
}
