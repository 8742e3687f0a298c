/** Builds the `balsactl` command lines that are equivalent to the console's actions. */
import { shellWord } from '@balsa/util/internal'
import { toText } from './bytes.js'

/** Whether the bytes are visible text. Other bytes are written in hexadecimal. */
const isTypable = (bytes: Uint8Array): boolean => /^[^\p{Cc}\p{Cf}\p{Zl}\p{Zp}]*$/u.test(toText(bytes) ?? '\0')

/** A longer value is not put on the command line. The command reads it from a file instead. */
const LONGEST_VALUE = 200

export class Commands {
  readonly #endpoint: string

  /** `endpoint` is host:port, or a URL for a member that uses TLS. */
  constructor(endpoint: string) {
    this.#endpoint = endpoint
  }

  readonly status = (): string => this.#line(['status'])
  readonly alarms = (): string => this.#line(['alarm', 'list'])
  readonly leases = (): string => this.#line(['lease', 'list'])
  readonly revokeLease = (id: string): string => this.#line(['lease', 'revoke', id])

  jobs(command: string, namespace: string, words: readonly string[]): string {
    const guard = words.some((word) => word.startsWith('-')) ? ['--'] : []
    return this.#line(['jobs', command, ...(namespace === '' ? [] : [`--namespace=${namespace}`]), ...guard, ...words])
  }

  list(prefix: Uint8Array): string {
    return this.#withBytes(['get', '--prefix', '--keys-only', '--limit', '100'], [prefix])
  }

  /** Reads the key at `revision`, or its current value if that is 0. */
  get(key: Uint8Array, revision = 0): string {
    return this.#withBytes(['get', ...(revision === 0 ? [] : ['--rev', String(revision)])], [key])
  }

  watch(prefix: Uint8Array): string {
    return this.#withBytes(['watch', '--prefix'], [prefix])
  }

  /** Builds a conditional put. A `modRevision` of 0 requires that the key is absent. */
  put(key: Uint8Array, value: Uint8Array, modRevision: number): string {
    const condition = modRevision === 0 ? ['--if-absent'] : ['--if-revision', String(modRevision), '--keep-lease']
    if (value.length <= LONGEST_VALUE) return this.#withBytes(['put', ...condition], [key, value])
    return `${this.#withBytes(['put', ...condition], [key])} - < FILE`
  }

  delete(key: Uint8Array, modRevision: number): string {
    if (!isTypable(key)) return this.#withBytes(['del'], [key])
    const word = JSON.stringify(toText(key))
    return this.#txn(`modified ${word} = ${modRevision}`, `del ${word}`)
  }

  deletePrefix(prefix: Uint8Array, revision: number): string {
    if (!isTypable(prefix)) return this.#withBytes(['del', '--prefix'], [prefix])
    const word = JSON.stringify(toText(prefix))
    return this.#txn(`modified --prefix ${word} < ${revision + 1}`, `del --prefix ${word}`)
  }

  #txn(condition: string, operation: string): string {
    // Escape backslashes and percent signs for printf.
    const lines = ['if', condition, 'then', operation].map((line) => `${line.replace(/[\\%]/g, '$&$&')}\\n`)
    return `printf ${shellWord(lines.join(''))} | ${this.#line(['txn'])}`
  }

  #withBytes(words: readonly string[], bytes: readonly Uint8Array[]): string {
    // Use hex for a lone dash too, because it would mean standard input.
    const plain = bytes.every((part) => isTypable(part) && toText(part) !== '-')
    const texts = bytes.map((part) => (plain ? (toText(part) ?? '') : part.toHex()))
    const guard = texts.some((text) => text.startsWith('-')) ? ['--'] : []
    return this.#line([...words, ...(plain ? [] : ['--hex']), ...guard, ...texts])
  }

  #line(words: readonly string[]): string {
    return ['balsactl', '--endpoints', this.#endpoint, ...words].map(shellWord).join(' ')
  }
}
