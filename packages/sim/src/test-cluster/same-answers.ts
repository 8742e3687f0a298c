import type { AppliedCommand } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'

/** Checks that all members return the same result for each command, since any of them could be the one that responds. */
export class SameAnswers implements Observer {
  readonly name = 'state-machine-safety'
  readonly #answers = new Map<number, string>()

  applied({ member }: Life, { index }: AppliedCommand, _fingerprint: string, answer: unknown): void {
    const text = textOf(answer, [])
    const known = this.#answers.get(index)
    if (known === undefined) this.#answers.set(index, text)
    else if (known !== text)
      violate(member.world, this.name, `member ${member.id} answered entry ${index} with ${text}, another with ${known}`)
  }
}

/** Serializes a value, including maps and sets, which JSON cannot tell apart. `within` holds the enclosing objects, to detect cycles. */
function textOf(value: unknown, within: readonly object[]): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value !== 'object' || value === null) return String(value)
  if (within.includes(value)) return '…'
  const inner = (part: unknown): string => textOf(part, [...within, value])
  if ('getTime' in value) return `date ${Number(value)}`
  if (ArrayBuffer.isView(value)) return `[${new Uint8Array(value.buffer, value.byteOffset, value.byteLength).join()}]`
  if (Array.isArray(value) || value instanceof Map || value instanceof Set) return `[${Array.from<unknown>(value).map(inner).join()}]`
  const fields = Object.entries(value instanceof Error ? { ...value, message: value.message } : value)
  return `{${fields.map(([key, field]) => `${key}:${inner(field)}`).join()}}`
}
