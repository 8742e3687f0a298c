/** Classifies the directories given to `recover` as intact or damaged. Changes no files. */
import { crc32, NodeFileSystem } from '@balsa/host'
import { ValuePatcher } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { diagnoseStore } from '@balsa/raft/internal'
import { requireMember, verifyState } from './stopped-member.js'
import type { Survivor } from './recovery-plan.js'

export interface DamagedDirectory {
  readonly directory: string
  readonly reason: string
}

export interface Findings {
  readonly survivors: readonly Survivor[]
  readonly damaged: readonly DamagedDirectory[]
}

const fileSystem = new NodeFileSystem()

/**
 * Diagnoses each directory. Throws NOT_RECOVERABLE if a damaged member could repair itself on startup, unless `force` is set and another
 * directory is intact. If no directory is usable, throws an error that describes the damage.
 */
export async function findSurvivors(directories: readonly string[], force: boolean): Promise<Findings> {
  for (const directory of directories) await requireMember(directory)
  const stores = directories.map((directory) => ({ fileSystem, directory, crc32 }))
  const survivors: Survivor[] = []
  const broken: { directory: string; damage: BalsaError; isRepairable: boolean; fetchesFrom?: number }[] = []
  for (const store of stores) {
    const { directory } = store
    const others = stores.filter((other) => other !== store)
    const found = await diagnoseStore(store, others, (index) => verifyState(directory, index))
    if (found.damage === null) survivors.push({ directory, survey: found.survey })
    else broken.push({ directory, ...found, isRepairable: found.isRepairable || (await hasCopies(directory, directories)) })
  }
  const sources = survivors.filter(({ survey }) => survey.holdsData && survey.identity.repair?.stage !== 'lost')
  const reach = Math.max(0, ...sources.map(({ survey }) => survey.lastIndex))
  const repairable = broken.filter(({ isRepairable, fetchesFrom = Infinity }) => isRepairable || fetchesFrom <= reach)
  if (repairable.length > 0 && !(force && survivors.length > 0)) {
    throw new BalsaError('NOT_RECOVERABLE', `the members can repair this damage themselves: ${describe(repairable)}`, {
      hint: 'Start all of them as they are. Run recover again only if they do not become ready; --force leaves out the damaged ones.',
    })
  }
  const [first] = broken
  if (first !== undefined && survivors.length === 0) {
    throw new BalsaError(first.damage.code, `no intact directory: ${describe(broken)}`, {
      hint: 'Add the directories of the other members with --data-dir. If there are none, save what is intact with balsactl salvage.',
    })
  }
  return { survivors, damaged: broken.map(({ directory, damage }) => ({ directory, reason: damage.message })) }
}

const describe = (broken: readonly { readonly damage: BalsaError }[]): string => broken.map(({ damage }) => damage.message).join('; ')

/** Whether the damaged values in `directory` can be patched with intact copies from the other directories. */
async function hasCopies(directory: string, directories: readonly string[]): Promise<boolean> {
  const damage = await new ValuePatcher(directory).findDamage()
  return damage?.canPatch(await Promise.all(directories.map((other) => new ValuePatcher(other).copiesFor(damage.request)))) ?? false
}
