/** Names a member's state by the table in fields.ts. States with equal fingerprints are searched once. */
import { createHash } from 'node:crypto'
import { type Bounds, LONG_PAUSE_MS } from './bounds.js'
import { CORE, type Field, NEUTRAL } from './fields.js'
import type { Member } from './member.js'

/** What times and write numbers are relative to. */
interface Origin {
  readonly nowMs: number
  readonly sequence: number
}

type Writer = (value: unknown, origin: Origin) => string

/** Writes any plain data, without the fields that `NEUTRAL` lists. */
export function textOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return `${String(value)},`
  if (value instanceof Uint8Array) return `${value.join('.')},`
  let text = '('
  if (Array.isArray(value)) for (const element of value) text += textOf(element)
  else if (value instanceof Map || value instanceof Set) text += [...value].map(textOf).sort().join('')
  else for (const key in value) if (!(key in NEUTRAL)) text += textOf((value as Record<string, unknown>)[key])
  return `${text})`
}

const SIMPLE: Readonly<Record<Field & string, Writer>> = {
  value: textOf,
  time: (value, { nowMs }) => `${Math.max((value as number) - nowMs, -LONG_PAUSE_MS)},`,
  deadline: (value, { nowMs }) => (value === null ? 'null,' : `${Math.max((value as number) - nowMs, 0)},`),
  sequence: (value, { sequence }) => `${(value as number) - sequence},`,
}

function writerOf(field: Field, path: string, bounds: Bounds): Writer {
  if (typeof field === 'string') return SIMPLE[field]
  if ('fields' in field) return objectWriter(field.fields, path, bounds)
  if ('leftOut' in field) return field.unless?.[0](bounds) === true ? writerOf(field.unless[1], path, bounds) : () => ''
  const write = writerOf('each' in field ? field.each : field.setOf, path, bounds)
  return (list, origin) => {
    const texts = [...(list as unknown[] | Map<unknown, unknown>).values()].map((element) => write(element, origin))
    return `(${('each' in field ? texts : [...new Set(texts)].sort()).join('')})`
  }
}

function objectWriter(fields: Readonly<Record<string, Field>>, path: string, bounds: Bounds): Writer {
  const writers = new Map(Object.entries(fields).map(([name, field]) => [name, writerOf(field, `${path}.${name}`, bounds)]))
  return (value, origin) => {
    if (value === null) return 'null,'
    const object = value as Record<string, unknown>
    let text = '('
    let count = 0
    for (const name in object) {
      const write = writers.get(name)
      if (write === undefined) throw new Error(`${path}.${name} is a new field of the core: classify it in tests/explore/fields.ts`)
      text += write(object[name], origin)
      count++
    }
    if (count < writers.size) throw new Error(`tests/explore/fields.ts lists a field that ${path} no longer has`)
    return `${text})`
  }
}

export function fingerprinter(bounds: Bounds): (member: Member) => string {
  const writeCore = writerOf(CORE, 'core', bounds)
  return (member) => {
    const { id, core, disk, partial, slowWork, fence } = member.driven
    const sequence = core === null ? 0 : (member.state as unknown as { $persistedSequence: number }).$persistedSequence
    const pending = disk.pending.map((write) => ({ ...write, sequence: write.sequence - sequence }))
    // The number of starts decides the numbers of later ReadIndex requests.
    const starts = bounds.reads + bounds.lostLogs > 0 ? member.starts : 0
    const driver = [id, starts, disk.hardState, disk.snapshot, disk.log, disk.voteFloor, pending, partial, slowWork, fence]
    const text = writeCore(core, { nowMs: member.nowMs, sequence }) + textOf(driver)
    return createHash('sha1').update(text).digest('binary')
  }
}
