import type { AlarmDetail } from '@balsa/kv'
import { formatId } from '@balsa/server'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { json, table, tabbed } from '../output.js'
import { withClient } from '../store.js'

const NAMES = { noSpace: 'NOSPACE', full: 'NOSPACE', corrupt: 'CORRUPT' } as const

/** The effect of each alarm on clients. */
const EFFECTS = {
  noSpace: 'writes that add data are rejected',
  full: 'quota exceeded: writes that add data are rejected',
  corrupt: 'all writes are rejected',
} as const

const TITLES = ['ALARM', 'MEMBER', 'RAISED BY', 'MEANS'].map((title) => ({ title }))

export function list(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  return withClient(options, async (client) => {
    const alarms = await client.admin.alarms()
    if (options.output === 'json') await io.out(json(alarms.map(toJson)))
    else if (options.output === 'plain') await io.out(tabbed(alarms.map(row)))
    else if (alarms.length > 0) await io.out(table(TITLES, alarms.map(row), tableWidth(io)))
    else io.err('no alarms\n')
    return EXIT.ok
  })
}

/** Clears the alarms that an operator raised. Exits with 1 if any alarm remains. */
export function disarm(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  return withClient(options, async (client) => {
    const { alarms, cleared } = await client.admin.disarm()
    if (options.output === 'json') await io.out(json({ cleared: cleared.map(toJson), left: alarms.map(toJson) }))
    else await io.out(cleared.map((alarm) => `cleared ${NAMES[alarm.kind]} of ${memberOf(alarm)}\n`).join(''))
    if (cleared.length === 0 && alarms.length === 0) io.err('no alarms\n')
    for (const alarm of alarms) io.err(`${NAMES[alarm.kind]} of ${memberOf(alarm)} remains: ${REMEDIES[alarm.kind]}\n`)
    return alarms.length === 0 ? EXIT.ok : EXIT.failed
  })
}

const REMEDIES = {
  noSpace: 'it was raised again meanwhile',
  full: 'it clears when space is freed: delete keys and compact, or raise --quota-backend-bytes',
  corrupt: 'it lasts until the member is replaced: balsactl member replace MEMBER',
} as const

/** Formats the alarm's member. An alarm that an operator raised may have member ID 0, which means no member. */
const memberOf = ({ member }: AlarmDetail): string => (member === 0n ? 'no member' : formatId(member))
const raisedBy = ({ byHand }: AlarmDetail): string => (byHand ? 'operator' : 'member')
const meaning = ({ kind, byHand }: AlarmDetail): string =>
  kind === 'corrupt' && !byHand ? 'its state has diverged from the other members' : EFFECTS[kind]
const row = (alarm: AlarmDetail): readonly string[] => [NAMES[alarm.kind], memberOf(alarm), raisedBy(alarm), meaning(alarm)]
const toJson = (alarm: AlarmDetail): object => ({
  alarm: NAMES[alarm.kind],
  member: formatId(alarm.member),
  raisedBy: raisedBy(alarm),
  means: meaning(alarm),
})
