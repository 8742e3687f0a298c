/** Number formatting. It always uses English notation, because the page is in English and numbers get copied into commands. */

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })

export const formatCount = (value: number): string => whole.format(value)

/** Formats a number as an integer from 100 up, with two significant digits below 100, and with one below 0.1. */
export function formatFigure(value: number): string {
  if (value >= 100) return whole.format(value)
  return String(Number(value.toPrecision(value < 0.1 ? 1 : 2)))
}

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

export function formatBytes(bytes: number): string {
  const unit = bytes < 1024 ? 0 : Math.min(UNITS.length - 1, Math.floor(Math.log2(bytes) / 10))
  return `${formatFigure(bytes / 1024 ** unit)} ${UNITS[unit]}`
}

export function formatDuration(seconds: number): string {
  if (seconds < 1) return `${formatFigure(seconds * 1000)} ms`
  if (seconds < 60) return `${formatFigure(seconds)} s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 60) return `${minutes} min`
  const hours = Math.floor(minutes / 60)
  const rest = minutes % 60 === 0 ? '' : ` ${minutes % 60} min`
  return hours < 48 ? `${hours} h${rest}` : `${Math.floor(hours / 24)} days`
}

/** Formats a count with its noun: `1 key`, `2 keys`. */
export const plural = (count: number, one: string): string => `${formatCount(count)} ${count === 1 ? one : `${one}s`}`

/** Ends a server message with a full stop, so that another sentence can follow it. */
export const sentence = (text: string): string => (/[.!?…]$/.test(text) ? text : `${text}.`)

/** Joins words as an English list: `a`, `a and b`, `a, b and c`. */
export const listed = (words: readonly string[]): string =>
  words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`

/** The deepest indentation level. Without a limit, a few kilobytes of nested brackets would expand to more than a page can hold. */
const MAX_INDENT = 32

/** Indents JSON token by token, because parsing and reserializing it would round large numbers. Returns null if it is not valid JSON. */
export function indentJson(text: string): string | null {
  try {
    JSON.parse(text)
  } catch {
    return null
  }
  let depth = 0
  const line = (): string => `\n${'  '.repeat(Math.min(depth, MAX_INDENT))}`
  return tokensOf(text)
    .map((word) => {
      if (word === '{' || word === '[') {
        depth++
        return word + line()
      }
      if (word === '}' || word === ']') {
        depth--
        return line() + word
      }
      if (word === ',') return word + line()
      if (word === ':') return ': '
      return word
    })
    .join('')
}

/** Puts JSON on one line, with `space` after each comma and colon and no other whitespace between its tokens. */
export const compactJson = (text: string, space = ''): string =>
  tokensOf(text)
    .map((word) => (word === ',' || word === ':' ? word + space : word))
    .join('')

/** Splits valid JSON into tokens. An empty array or object is one token. */
const tokensOf = (text: string): readonly string[] =>
  [...text.matchAll(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g)].map(([word]) =>
    /^[{[]/.test(word) ? word.replace(/\s+/, '') : word,
  )
