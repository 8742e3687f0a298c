import { BalsaError } from '@balsa/util/internal'

/** A structured logger, such as pino. Each method takes the fields first, then the message. */
export interface Logger {
  /** Logs a detail for troubleshooting. */
  debug(fields: object, message: string): void
  /** Logs a normal event. */
  info(fields: object, message: string): void
  /** Logs a problem that the member works around. */
  warn(fields: object, message: string): void
  /** Logs a problem that needs an operator. */
  error(fields: object, message: string): void
}

const ignore = (): void => undefined

/** The default logger. Discards everything. */
export const SILENT_LOGGER: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/** The fields of an error that are safe to log. Other properties may hold configuration or payloads. */
export function errorFields(error: unknown): {
  readonly code: string
  readonly error: string
  readonly hint?: string
  readonly stack?: string
} {
  if (!(error instanceof Error)) return { code: 'UNKNOWN', error: String(error) }
  if (!(error instanceof BalsaError))
    return { code: 'UNKNOWN', error: error.message, ...(error.stack === undefined ? {} : { stack: error.stack }) }
  const stack = error.code === 'INVARIANT' && error.stack !== undefined ? { stack: error.stack } : {}
  return { code: error.code, error: error.message, ...(error.hint === undefined ? {} : { hint: error.hint }), ...stack }
}
