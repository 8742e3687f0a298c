import { BalsaError } from '@balsa/raft'
import { invariant, parseDuration } from '@balsa/util/internal'
import { type FlagName, FLAGS } from './flags.js'

/** One flag as the operator gave it. */
export interface Setting {
  readonly name: string
  readonly text: string
  /** `--flag`, or the name of the environment variable. */
  readonly source: string
  /** File and line, for a setting from the config file. */
  readonly location?: string
}

export const configError = (message: string, hint?: string): BalsaError =>
  new BalsaError('CONFIG', message, hint === undefined ? {} : { hint })

export const quoted = (text: string): string => JSON.stringify(text.slice(0, 100))

const EXAMPLES: Readonly<Record<string, string>> = {
  bytes: 'bytes, or a size such as 64MiB or 2GB',
  ms: 'ms, or a duration such as 1s',
  seconds: 'seconds, or a duration such as 5m',
}

/** `kB`, `MB` and `GB` are powers of 1000; `KiB`, `MiB` and `GiB` of 1024. The `B` is optional. */
function parseSize(text: string): number | null {
  const [, count, prefix = '', binary] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?b?|b)$/.exec(text.toLowerCase()) ?? []
  if (count === undefined) return null
  return Math.round(Number(count) * (binary === undefined ? 1000 : 1024) ** ['', 'k', 'm', 'g', 't'].indexOf(prefix))
}

function parseNumber(text: string, unit: string): number | null {
  if (unit !== 'duration' && /^(?:0|-?[1-9]\d*)$/.test(text)) return Number(text)
  if (unit === 'bytes') return parseSize(text)
  const ms = parseDuration(text)
  if (unit === 'seconds' && ms !== null) return ms / 1000
  return unit === 'ms' || unit === 'duration' ? ms : null
}

/** The parsed settings. For an invalid value, the getters throw CONFIG with the flag, the value and what is expected. */
export class Settings {
  /** Warnings about input that did not become a setting. */
  readonly readWarnings: readonly string[]
  /** Warnings about the values of settings. */
  readonly warnings: string[] = []
  readonly #given: ReadonlyMap<string, Setting>

  /** A later setting overrides an earlier one of the same name. */
  constructor(settings: readonly Setting[], readWarnings: readonly string[]) {
    this.#given = new Map(settings.map((setting) => [setting.name, setting]))
    this.readWarnings = readWarnings
  }

  get all(): readonly Setting[] {
    return [...this.#given.values()]
  }

  has(name: FlagName): boolean {
    return this.#given.has(name)
  }

  /** Returns the flag's value or its default, or null if it has neither. */
  text(name: FlagName): string | null {
    return this.#given.get(name)?.text ?? FLAGS[name].default ?? null
  }

  /** Like `text`, but also returns null for an empty value. */
  path(name: FlagName): string | null {
    return this.text(name) || null
  }

  list(name: FlagName): readonly string[] {
    const items = (this.text(name) ?? '').split(',').map((item) => item.trim())
    return [...new Set(items.filter((item) => item !== ''))]
  }

  /** Returns a numeric flag's value after checking its range. Durations are in ms. */
  integer(name: FlagName): number {
    const flag = FLAGS[name]
    invariant(flag.kind === 'integer', 'the flag is numeric', { name })
    const value = parseNumber(this.text(name) ?? '', flag.value)
    if (value !== null && Number.isSafeInteger(value) && value >= flag.min && value <= flag.max) return value
    if (flag.value === 'duration') throw this.invalid(name, 'a duration such as 5s or 10m')
    const range = flag.max === Number.MAX_SAFE_INTEGER ? `of at least ${flag.min}` : `from ${flag.min} to ${flag.max}`
    throw this.invalid(name, `an integer ${range} (${EXAMPLES[flag.value] ?? flag.value})`)
  }

  /** Returns the matching choice, ignoring case. `aliases` are other lower-case spellings. An empty value means the default, as in etcd. */
  choice<const C extends string>(name: FlagName, choices: readonly C[], aliases: Readonly<Record<string, C>> = {}): C {
    const text = (this.path(name) ?? FLAGS[name].default ?? '').toLowerCase()
    const choice = Object.hasOwn(aliases, text) ? aliases[text] : choices.find((candidate) => candidate.toLowerCase() === text)
    if (choice === undefined) throw this.invalid(name, choices.join(' or '))
    return choice
  }

  boolean(name: FlagName): boolean {
    // Refuse an empty value, so that an unset shell variable in --client-cert-auth=$X does not turn the check off.
    if (this.text(name) === '') throw this.invalid(name, 'true or false')
    return this.choice(name, ['true', 'false'], { 1: 'true', t: 'true', 0: 'false', f: 'false' }) === 'true'
  }

  invalid(name: FlagName, expected: string): BalsaError {
    return configError(`${this.#given.get(name)?.source ?? `--${name}`} must be ${expected}, not ${quoted(this.text(name) ?? '')}`)
  }

  /** Prefixes a message with the file and line of the first flag in it that comes from the config file. */
  locate(message: string): string {
    for (const [, name = ''] of message.matchAll(/--([a-z][a-z0-9-]*)/g)) {
      const location = this.#given.get(name)?.location
      if (location !== undefined) return `${location}: ${message}`
    }
    return message
  }
}
