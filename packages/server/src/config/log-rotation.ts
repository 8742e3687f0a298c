import type { Settings } from './settings.js'

export interface LogRotation {
  readonly maxBytes: number
  /** Rotated files are removed beyond this age or number. Infinity: never. */
  readonly maxAgeMs: number
  readonly maxBackups: number
  /** File names carry local time instead of UTC. */
  readonly localTime: boolean
  readonly compress: boolean
}

export function readLogRotation(settings: Settings): { readonly logRotation?: LogRotation } {
  if (!settings.boolean('enable-log-rotation')) return {}
  const invalid = (expected: string): Error => settings.invalid('log-rotation-config-json', expected)
  const given = parseJson(settings.path('log-rotation-config-json') ?? '{}')
  if (typeof given !== 'object' || given === null || Array.isArray(given)) throw invalid('a JSON object such as {"maxsize":100}')
  const fields = new Map<string, unknown>(Object.entries(given).map(([key, value]) => [key.toLowerCase(), value]))
  const count = (key: string): number => {
    const value = fields.get(key) ?? 0
    if (typeof value !== 'number' || !Number.isInteger(value) || value < 0) throw invalid(`an object whose ${key} is a whole number`)
    return value
  }
  return {
    logRotation: {
      maxBytes: (count('maxsize') || 100) * 1024 * 1024,
      maxAgeMs: (count('maxage') || Infinity) * 86_400_000,
      maxBackups: count('maxbackups') || Infinity,
      localTime: fields.get('localtime') === true,
      compress: fields.get('compress') === true,
    },
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}
