/**
 * The options of the process that runs a shared store's member apply to all. The others warn if theirs differ. For example, if `web` runs
 * the member without a quota and `mail` opens the store with one, `mail` warns that its quota does not apply.
 */
import type { StoreSettings } from '../store-options.js'
import type { Greeting } from './handshake.js'

const COMPARED = ['maxLogBytes', 'maxHistoryBytes', 'maxTxnOperations', 'autoCompaction', 'quotaBackendBytes'] as const

/** Returns the member's options that are set, as text and without secrets. */
export function describeOptions({ tuning, client }: StoreSettings): Greeting['options'] {
  const options = {
    ...Object.fromEntries(COMPARED.map((name) => [name, tuning[name]])),
    clientAddress: client?.address,
    clientListen: client?.listen,
    clientTls: (client?.tls ?? client?.tlsFiles) && true,
  }
  const set = Object.entries<unknown>(options).filter(([, value]) => value !== undefined && value !== null)
  return Object.fromEntries(set.map(([name, value]) => [name, typeof value === 'number' ? String(value) : JSON.stringify(value)]))
}

export function optionDifferences(own: Greeting['options'], theirs: Greeting['options']): string[] {
  const names = Object.keys({ ...own, ...theirs }).filter((name) => own[name] !== theirs[name])
  // `clientListen` follows `clientAddress` by default.
  const shown = names.filter((name) => name !== 'clientListen' || !names.includes('clientAddress'))
  return shown.map((name) => `${name} is ${theirs[name] ?? 'not set'} there, and ${own[name] ?? 'not set'} here`)
}
