/** States a scenario's bounds in words, for the table in README.md. */
import { type Bounds, PLAIN, LONG_PAUSE_MS } from './bounds.js'

const counted = (count: number, one: string, several = `${one}s`): string[] => {
  if (count === 0) return []
  return [count === 1 ? `1 ${one}` : `${count} ${several}`]
}

const when = (condition: boolean, text: string): string[] => (condition ? [text] : [])

function changesOf({ changes }: Bounds): string[] {
  return changes.flatMap((change) => {
    if ('voters' in change)
      return [`a proposed ${change.outgoing.length > 0 ? 'joint' : 'final'} configuration of ${change.voters.join(' and ')}`]
    const { remove, add } = change
    return [...when(remove.length > 0, `removal of ${remove.join(' and ')}`), ...when(add.length > 0, `addition of ${add.join(' and ')}`)]
  })
}

function optionsOf({ options }: Bounds): string[] {
  return [
    ...when(options.preVote && options.checkQuorum, 'pre-vote and check-quorum'),
    ...when(options.leaseReads !== null, 'lease reads'),
    ...when(!options.noop, 'no no-op'),
    ...when(options.commitNotifyMs > 0, 'delayed messages'),
    ...when(options.maxEntriesPerMessage === 1, 'one entry per append'),
    ...when(options.snapshotChunkBytes < PLAIN.snapshotChunkBytes, 'two chunks per snapshot'),
  ]
}

export function describeBounds(bounds: Bounds): string {
  return [
    ...counted(bounds.terms, 'term'),
    ...Object.entries(bounds.candidates).map(([term, ids]) => `only ${ids.join(' and ')} for term ${term}`),
    ...(bounds.voters === 3 ? [] : counted(bounds.voters, 'voter')),
    ...bounds.witnesses.map((id) => `${id} is a witness`),
    ...counted(bounds.proposals, 'proposal'),
    ...counted(bounds.reads, 'read'),
    ...counted(bounds.snapshots, 'snapshot'),
    ...counted(bounds.transfers, 'transfer'),
    ...changesOf(bounds),
    ...counted(bounds.lostLogs, 'lost log'),
    ...counted(bounds.crashes, 'crash', 'crashes'),
    ...when(bounds.hasSlowDisks, 'slow disks'),
    ...bounds.ticksMs.map((ms) => (ms === LONG_PAUSE_MS ? 'a long tick' : `a tick of ${ms} ms`)),
    ...when(bounds.ticksOnlyFirstLeader, 'no tick after term 1'),
    ...when(bounds.losesOldTerms, 'old terms are lost'),
    ...optionsOf(bounds),
  ].join(', ')
}
