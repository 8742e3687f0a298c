import type { Logger } from '@balsa/raft/internal'
import type * as Pino from 'pino'
import { requireLibrary } from './require-library.js'

export const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const
export type LogLevel = (typeof LOG_LEVELS)[number]
export const LOG_FORMATS = ['pretty', 'json'] as const
export type LogFormat = (typeof LOG_FORMATS)[number]

export interface LoggerOptions {
  readonly level: LogLevel
  readonly format: LogFormat
  /** Fields added to every line, such as the member's name. */
  readonly base?: Readonly<Record<string, string>>
  readonly write: (line: string) => void
}

/** The length limit for a string in a log line. Names and reasons are untrusted, and could be megabytes long. */
const MAX_TEXT = 1000

export function createLogger(options: LoggerOptions): Logger {
  const write = (line: string): void => options.write(options.format === 'json' ? escapeJson(line) : prettyLine(line))
  const { pino } = requireLibrary('pino') as typeof Pino
  const logger = pino(
    {
      level: options.level,
      base: options.base ?? {},
      messageKey: 'message',
      timestamp: () => `,"time":"${new Date().toISOString()}"`,
      formatters: { level: (level) => ({ level }) },
    },
    { write },
  )
  return {
    debug: (fields, message) => logger.debug(bounded(fields), bound(message)),
    info: (fields, message) => logger.info(bounded(fields), bound(message)),
    warn: (fields, message) => logger.warn(bounded(fields), bound(message)),
    error: (fields, message) => logger.error(bounded(fields), bound(message)),
  }
}

const bound = (text: string): string => (text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT)}… (${text.length} characters)` : text)

function bounded(fields: object): object {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]: [string, unknown]) => [name, typeof value === 'string' ? bound(value) : value]),
  )
}

/** Control characters (C0, DEL, C1) and bidirectional marks. A logged value must not move the cursor, set colours or start a new line. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are what must not come through
const UNSAFE = /[\u0000-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g

const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`

export const escapeControl = (text: string): string => text.replace(UNSAFE, escaped)

/** Escapes unsafe characters in JSON without changing its value. Line feeds, which occur only outside strings, are kept. */
export const escapeJson = (json: string): string =>
  json.replace(UNSAFE, (character) => (character === '\n' ? character : escaped(character)))

/** Formats a JSON log line for people: time, level, message, then the fields. */
export function prettyLine(line: string): string {
  const { level, time, message, ...fields } = JSON.parse(line) as Record<string, unknown>
  const rest = Object.entries(fields).map(([name, value]) => `${escapeControl(name)}=${prettyValue(value)}`)
  const clock = String(time).slice(11, 23)
  return `${[clock, String(level).toUpperCase().padEnd(5), escapeControl(String(message)), ...rest].join(' ')}\n`
}

function prettyValue(value: unknown): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  const safe = escapeControl(text)
  return typeof value === 'string' && (text === '' || /[\s"=]/.test(text)) ? JSON.stringify(safe) : safe
}
