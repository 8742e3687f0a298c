/** The etcdutl output formats for `snapshot status --write-out`. Runbooks and backup scripts rely on their field names. */
import type { SavedSnapshot } from '@balsa/node/internal'
import { jsonLine, table } from './output.js'
import { UsageError } from './text.js'

const FORMATS = ['simple', 'table', 'json', 'fields']
const COLUMNS = ['HASH', 'REVISION', 'TOTAL KEYS', 'TOTAL SIZE'].map((title) => ({ title }))
const UNITS = ['B', 'kB', 'MB', 'GB', 'TB']

function sizeText(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3))
  const value = bytes / 1000 ** power
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${UNITS[power]}`
}

/** Returns the formatter for `format`. Throws UsageError for an unknown format. */
export function etcdutlStatus(format: string): (saved: Pick<SavedSnapshot, 'head' | 'fileBytes' | 'sha256'>) => string {
  if (!FORMATS.includes(format)) throw new UsageError(`--write-out must be ${FORMATS.join(', ')}, not ${JSON.stringify(format)}`)
  return ({ head: { revision, keys }, fileBytes, sha256 }) => {
    const hex = sha256.slice(0, 8)
    const hash = Number.parseInt(hex, 16)
    if (format === 'json') return jsonLine({ hash, revision, totalKey: keys, totalSize: fileBytes })
    if (format === 'fields') return `"Hash" : ${hash}\n"Revision" : ${revision}\n"Keys" : ${keys}\n"Size" : ${fileBytes}\n`
    const row = [hex, String(revision), String(keys), sizeText(fileBytes)]
    return format === 'table' ? table(COLUMNS, [row]) : `${row.join(', ')}\n`
  }
}
