/** Decodes log entries and peer messages for display. */
import { type Command, decodeCommand } from '@balsa/machine/internal'
import { decodeMessage, type Message } from '@balsa/raft'
import {
  decodeConfiguration,
  decodeRepairMessage,
  decodeReplicaMessage,
  type Entry,
  EntryType,
  isRepairMessage,
  isReplicaMessage,
  MESSAGE_TYPES,
} from '@balsa/raft/internal'
import type { EntryLabel, Fields, MessageContent } from '../protocol.js'

const decoder = new TextDecoder()
export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes)
export const namesOf = (ids: readonly number[]): string => ids.map((id) => `m${id}`).join(', ')
export const entryRange = (first: number, last: number): string => (first === last ? `entry ${first}` : `entries ${first}–${last}`)

export function describeCall(type: 'put' | 'append' | 'get', key: string, value: string): string {
  if (type === 'get') return `get ${key}`
  return type === 'put' ? `put ${key} = "${value}"` : `append "${value}" to ${key}`
}

export function describeEntry({ type, payload }: Entry): EntryLabel {
  if (type === EntryType.noop) return { short: 'no-op', long: 'no-op' }
  if (type === EntryType.configuration) {
    const { voters, votersOutgoing, learners } = decodeConfiguration(payload)
    const parts = Object.entries({ voters, 'outgoing voters': votersOutgoing, learners }).filter(([, ids]) => ids.length > 0)
    return { short: votersOutgoing.length > 0 ? 'joint' : 'conf', long: parts.map(([name, ids]) => `${name} ${namesOf(ids)}`).join('; ') }
  }
  return describeCommand(decodeCommand(payload))
}

function describeCommand(command: Command): EntryLabel {
  switch (command.type) {
    case 'batch':
      return { short: 'batch', long: command.writes.map((write) => describeCommand(write).long).join('; ') }
    case 'put':
    case 'append': {
      const [key, value] = [textOf(command.key), textOf(command.value)]
      return { short: `${key}${command.type === 'put' ? '=' : '+='}${value}`, long: describeCall(command.type, key, value) }
    }
    case 'openSession':
      return { short: 'sess', long: 'open a client session', isBookkeeping: true }
    case 'epoch':
      return { short: 'epoch', long: 'begin an epoch', isBookkeeping: true }
    default:
      return { short: command.type, long: command.type, isBookkeeping: true }
  }
}

/**
 * Decodes a peer message. Returns null for the periodic `position` messages of self-repair, and for the calls with which members compare
 * versions and test links. They would crowd out Raft's messages.
 */
export function describeMessage(bytes: Uint8Array): MessageContent | null {
  if (isRepairMessage(bytes)) {
    const { kind, ...fields } = decodeRepairMessage(bytes)
    return kind === 'position' ? null : { name: `Repair ${kind}`, kind: 'other', reply: null, fields: fieldsOf(fields) }
  }
  if (isReplicaMessage(bytes)) {
    const { type, ...fields } = decodeReplicaMessage(bytes)
    if (type === 'call' || type === 'callResponse') return null
    return { name: nameOf(type), kind: 'other', reply: type.endsWith('Response') ? 'yes' : null, fields: fieldsOf(fields) }
  }
  if (MESSAGE_TYPES[bytes[0] ?? 0] === undefined) return { name: 'Peer message', kind: 'other', reply: null, fields: fieldsOf({ bytes }) }
  const message = decodeMessage(bytes)
  const { type, from: _from, to: _to, ...fields } = message
  const entries = 'entries' in message ? { entries: message.entries.map((entry) => `${entry.index}: ${describeEntry(entry).short}`) } : {}
  const snapshot = 'snapshot' in message ? { snapshot: { index: message.snapshot.index, term: message.snapshot.term } } : {}
  return {
    name: nameOf('preVote' in message && message.preVote ? type.replace('request', 'pre') : type),
    kind: KINDS.find((kind) => type.toLowerCase().includes(kind)) ?? 'other',
    reply: replyOf(message),
    fields: fieldsOf({ ...fields, ...entries, ...snapshot }),
  }
}

const KINDS = ['vote', 'append', 'snapshot', 'heartbeat'] as const
const nameOf = (type: string): string => type.charAt(0).toUpperCase() + type.slice(1).replace('Response', ' reply')

function replyOf(message: Message): MessageContent['reply'] {
  if (message.type === 'requestVoteResponse') return message.granted ? 'yes' : 'no'
  if (message.type === 'appendEntriesResponse') return message.rejected === null ? 'yes' : 'no'
  return message.type.endsWith('Response') ? 'yes' : null
}

function fieldsOf(object: object, prefix = ''): Fields {
  return Object.entries(object).flatMap(([key, value]: [string, unknown]): Fields => {
    const name = prefix + key
    if (value === null || value === undefined) return []
    if (value instanceof Uint8Array) return [[name, `${value.length} bytes`]]
    if (Array.isArray(value)) return [[name, value.some((item) => typeof item === 'object') ? `${value.length}` : `[${value.join(', ')}]`]]
    return typeof value === 'object' ? fieldsOf(value, `${name}.`) : [[name, JSON.stringify(value)]]
  })
}
