/** etcd's configuration file: YAML or JSON whose keys are flag names, with the TLS flags in two sections. */
import { readTextFile } from '@balsa/host/internal'
import { messageOf, nearest } from '@balsa/util/internal'
import type * as Yaml from 'yaml'
import { requireLibrary } from '../base/require-library.js'
import { FLAG_NAMES, type FlagName, FLAGS, isFlagName } from './flags.js'
import { foreignFlag, NEW_NAMES } from './foreign-flags.js'
import { configError, quoted, type Setting } from './settings.js'

const TLS_KEYS = ['cert-file', 'key-file', 'client-cert-file', 'client-key-file', 'client-cert-auth', 'trusted-ca-file', 'auto-tls']

type Section = ReadonlyMap<string, string>

/** The flag for each key of a section. */
const SECTIONS: ReadonlyMap<string, Section> = new Map<string, Section>([
  [
    'client-transport-security',
    new Map([
      ...TLS_KEYS.map((key) => [key, key] as const),
      ['ca-file', 'trusted-ca-file'],
      ['crl-file', 'client-crl-file'],
      ['allowed-cn', 'client-cert-allowed-cn'],
      ['allowed-hostname', 'client-cert-allowed-hostname'],
    ]),
  ],
  [
    'peer-transport-security',
    new Map([
      ...[...TLS_KEYS, 'crl-file', 'skip-client-san-verification'].map((key) => [key, `peer-${key}`] as const),
      // These two keys appear in the sample files of older etcd releases.
      ['ca-file', 'peer-trusted-ca-file'],
      ['peer-client-cert-auth', 'peer-client-cert-auth'],
      ['allowed-cn', 'peer-cert-allowed-cn'],
      ['allowed-hostname', 'peer-cert-allowed-hostname'],
    ]),
  ],
  ['socket-options', new Map(['reuse-port', 'reuse-address'].map((key) => [key, `socket-${key}`]))],
])

/** Reads the settings from the file. Throws CONFIG with the file, the line and the cause. */
export function readConfigFile(file: string, warnings: string[]): readonly Setting[] {
  let text: string
  try {
    text = readTextFile(file)
  } catch (error) {
    throw configError(`--config-file ${file}: ${messageOf(error)}`)
  }
  return new ConfigFile(file, text, warnings).read()
}

class ConfigFile {
  readonly #yaml = requireLibrary('yaml') as typeof Yaml
  readonly #lines = new this.#yaml.LineCounter()
  readonly #file: string
  readonly #document: Yaml.Document
  readonly #warnings: string[]

  constructor(file: string, text: string, warnings: string[]) {
    this.#file = file
    this.#warnings = warnings
    // etcd reads YAML 1.1, in which yes and no are booleans.
    this.#document = this.#yaml.parseDocument(text, { lineCounter: this.#lines, prettyErrors: false, version: '1.1', uniqueKeys: false })
  }

  read(): readonly Setting[] {
    const [error] = this.#document.errors
    if (error === undefined) return this.#mapping(this.#document.contents, null)
    const cause = error.code === 'MULTIPLE_DOCS' ? 'the file has more than one document' : error.message
    throw configError(`${this.#at(this.#startOf(error))}: invalid YAML: ${cause}`)
  }

  /** Returns the offset at which to report an error. For an unclosed quote this is the scalar's start, not its end many lines later. */
  #startOf({ code, pos: [offset] }: Yaml.YAMLError): number {
    let start = offset
    if (code === 'MISSING_CHAR')
      this.#yaml.visit(this.#document, { Scalar: (_key, { range }) => void (start = range?.[1] === offset ? range[0] : start) })
    return start
  }

  #at(offset: number): string {
    return `${this.#file}, line ${this.#lines.linePos(offset).line}`
  }

  #location(node: unknown): string {
    return this.#at(this.#yaml.isNode(node) ? (node.range?.[0] ?? 0) : 0)
  }

  /** Returns the node, or its target if it is an alias. Returns null for an empty value. */
  #resolve(given: unknown): unknown {
    const node = this.#yaml.isAlias(given) ? given.resolve(this.#document) : given
    if (node === undefined) throw configError(`${this.#location(given)}: the alias has no anchor`, 'Quote a value that starts with *.')
    return this.#yaml.isScalar(node) && (node.value === null || node.value === '') ? null : node
  }

  #mapping(given: unknown, section: Section | null, isMerged = false): readonly Setting[] {
    const node = this.#resolve(given)
    if (node === null) return []
    if (!this.#yaml.isMap(node)) throw configError(`${this.#location(node)}: expected "key: value" lines`)
    const settings: Setting[] = []
    const seen = new Set<string>()
    for (const { key, value } of node.items) {
      const written = this.#yaml.isScalar(key) ? (key.source ?? '') : ''
      if (seen.has(written))
        this.#warnings.push(`${this.#location(key)}: ${quoted(written)} is repeated: later values replace earlier ones`)
      seen.add(written)
      const inner = section === null ? SECTIONS.get(written) : undefined
      if (written === '<<' && isMerged) throw configError(`${this.#location(key)}: nested merge keys (<<) are not supported`)
      if (written === '<<') settings.unshift(...this.#mapping(value, section, true))
      else if (inner !== undefined) settings.push(...this.#mapping(value, inner))
      else settings.push(...this.#entry(written, this.#resolve(value), section, this.#location(key)))
    }
    return settings
  }

  #entry(key: string, value: unknown, section: Section | null, location: string): readonly Setting[] {
    if (value === null || (key === 'discovery-config' && this.#yaml.isMap(value) && value.items.length === 0)) return []
    const flag = key === 'discovery-config' ? 'discovery' : (NEW_NAMES.get(key) ?? key)
    const name = section === null ? flag : (section.get(key) ?? '')
    const origin = { name, source: `--${name}`, location }
    if (isFlagName(name)) return [{ ...origin, text: this.#text(name, value, location) }]
    if (foreignFlag(name) !== null) return [{ ...origin, text: this.#yaml.isScalar(value) ? value.toString() : 'true' }]
    // Refuse a key that looks misspelt. etcd ignores unknown keys, but ignoring data-dir or client-cert-auth is unsafe.
    const meant = nearest(key.toLowerCase(), section === null ? [...FLAG_NAMES, ...SECTIONS.keys()] : [...section.keys()])
    if (meant !== null) throw configError(`${location}: unknown key ${quoted(key)}: did you mean ${meant}?`)
    if (section !== null) throw configError(`${location}: unknown key ${quoted(key)} in this section`, 'Check its indentation.')
    this.#warnings.push(`${location}: unknown key ${quoted(key)} is ignored`)
    return []
  }

  #text(name: FlagName, node: unknown, location: string): string {
    const { kind, value: unit } = FLAGS[name]
    const isList = unit.endsWith('...')
    const items = isList && this.#yaml.isSeq(node) ? node.items.map((item) => this.#resolve(item)) : [node]
    const texts = items.map((item) => {
      if (item === null) return ''
      if (!this.#yaml.isScalar(item))
        throw configError(`${location}: ${name} must be ${isList ? 'a value or a list of values' : 'a single value'}`)
      const { value, source = '' } = item
      if (kind === 'boolean' && typeof value === 'boolean') return String(value)
      // A plain number in a duration setting means nanoseconds, as in Go.
      if (kind === 'integer' && typeof value === 'number') return unit === 'duration' ? `${value}ns` : String(value)
      return source.trim()
    })
    return texts.join(',')
  }
}
