/**
 * A run as a URL fragment: `scenario=free&seed=1&rule=NAME&at=900&do=600,put,A,x,1;750,crash,2&check=HASH`.
 * Only `scenario` is required. Keys and values are percent-encoded.
 */
import { type Action, checkCall, CLIENTS, LIMITS, MEMBER_ACTIONS, ActionRefusal, type TimedAction } from './actions.js'
import { RULE_NAMES, type RuleName, RULES } from './lessons/rules.js'
import { SCENARIO_NAMES, type ScenarioName } from './lessons/scenarios.js'

export interface SharedLink {
  readonly scenario: ScenarioName
  readonly seed: number
  readonly rule: RuleName | null
  /** A time before the end of the scenario's introduction means that end, before any action taken there. */
  readonly atMs: number
  readonly actions: readonly TimedAction[]
  /** The hash of the simulation trace at `atMs`. A mismatch shows that the link replays differently, as it may in another version. */
  readonly check: string | null
}

export const MAX_LINK_LENGTH = 50_000
export const MAX_SEED = 999_999
const FIELDS = ['scenario', 'seed', 'rule', 'at', 'do', 'check'] as const
const ACTION_TYPES = [...MEMBER_ACTIONS, 'put', 'append', 'get', 'partition', 'drop', 'abort', 'add'] as const

export function startOf(scenario: ScenarioName, rule: RuleName | null = null, seed = 1): SharedLink {
  return { scenario, seed, rule, atMs: 0, actions: [], check: null }
}

export function formatLink({ scenario, seed, rule, atMs, actions, check }: SharedLink): string {
  const steps = actions.map((timed) => [timed.atMs, timed.action.type, ...argumentsOf(timed.action)].map(encodeURIComponent).join(','))
  return Object.entries({ scenario, seed, rule, at: atMs, do: steps.join(';'), check })
    .filter(([, value]) => value !== null && value !== '')
    .map(([name, value]) => `${name}=${value}`)
    .join('&')
}

function argumentsOf(action: Action): readonly (string | number)[] {
  if ('client' in action) return action.type === 'get' ? [action.client, action.key] : [action.client, action.key, action.value]
  if ('member' in action) return [action.member]
  if (action.type === 'partition') return action.groups
  if (action.type === 'abort') return [action.call]
  return action.type === 'drop' ? [action.message] : []
}

/** Throws a Refusal for a malformed or oversized fragment. */
export function parseLink(fragment: string): SharedLink {
  if (fragment.length > MAX_LINK_LENGTH) throw new ActionRefusal(`It is longer than ${MAX_LINK_LENGTH} characters.`)
  const fields: Partial<Record<(typeof FIELDS)[number], string>> = {}
  for (const pair of fragment.split('&')) {
    const [given, ...value] = pair.split('=')
    const name = oneOf(FIELDS, given, 'field')
    if (name in fields) throw new ActionRefusal(`The field ${quote(name)} appears twice.`)
    fields[name] = value.join('=')
  }
  const scenario = oneOf(SCENARIO_NAMES, fields.scenario, 'scenario')
  const rule = fields.rule === undefined ? null : oneOf(RULE_NAMES, fields.rule, 'rule')
  if (rule !== null && scenario !== 'free' && RULES[rule].scenario !== scenario)
    throw new ActionRefusal(`The rule ${quote(rule)} does not belong to the scenario ${quote(scenario)}.`)
  const { check = null } = fields
  if (check !== null && !/^[\da-f]{16}$/.test(check)) throw new ActionRefusal(`The check ${quote(check)} is not 16 hexadecimal digits.`)
  const seed = integer(fields.seed ?? '1', MAX_SEED, 'seed')
  const atMs = integer(fields.at ?? '0', LIMITS.runMs, 'time')
  return { scenario, seed, rule, atMs, actions: parseActions(fields.do?.split(';') ?? []), check }
}

function parseActions(texts: readonly string[]): TimedAction[] {
  if (texts.length > LIMITS.actions) throw new ActionRefusal(`It has more than ${LIMITS.actions} actions.`)
  const actions: TimedAction[] = []
  for (const text of texts) {
    const [time, type, ...given] = text.split(',').map(decode)
    const atMs = integer(time, LIMITS.runMs, 'time')
    if (atMs < (actions.at(-1)?.atMs ?? 0)) throw new ActionRefusal(`The action ${quote(text)} is out of order.`)
    const action = parseAction(oneOf(ACTION_TYPES, type, 'action'), given)
    if (argumentsOf(action).length !== given.length) throw new ActionRefusal(`The action ${quote(text)} has the wrong number of arguments.`)
    actions.push({ atMs, action })
  }
  return actions
}

function parseAction(type: Action['type'], given: readonly string[]): Action {
  const [first, key = '', value = ''] = given
  switch (type) {
    case 'put':
    case 'append':
    case 'get': {
      const call = { type, client: oneOf(CLIENTS, first, 'client'), key, value }
      checkCall(call)
      return call
    }
    case 'partition': {
      const names = given.join('')
      if (new Set(names).size === names.length && given.every((group) => /^[1-9AB]+$/.test(group))) return { type, groups: given }
      throw new ActionRefusal(`The partition ${quote(given.join(','))} must name members and clients, each at most once.`)
    }
    case 'drop':
      return { type, message: integer(first, Number.MAX_SAFE_INTEGER, 'message') }
    case 'abort':
      return { type, call: integer(first, Number.MAX_SAFE_INTEGER, 'call') }
    case 'add':
      return { type }
    default:
      return { type, member: integer(first, LIMITS.memberId, 'member') }
  }
}

const quote = (text = ''): string => `"${text.length > 40 ? `${text.slice(0, 40)}…` : text}"`

function decode(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new ActionRefusal(`${quote(text)} is not valid percent-encoding.`)
  }
}

function oneOf<Name extends string>(names: readonly Name[], text: string | undefined, what: string): Name {
  const name = names.find((each) => each === text)
  if (name === undefined) throw new ActionRefusal(text === undefined ? `The ${what} is missing.` : `There is no ${what} ${quote(text)}.`)
  return name
}

function integer(text: string | undefined, max: number, what: string): number {
  if (!/^\d+$/.test(text ?? '') || Number(text) > max)
    throw new ActionRefusal(`The ${what} ${quote(text)} is not a number from 0 to ${max}.`)
  return Number(text)
}
