import { expect, it } from 'vitest'
import { LIMITS, ActionRefusal } from './actions.js'
import { append, get, on, partition, put } from './lessons/script.js'
import { formatLink, MAX_LINK_LENGTH, parseLink, startOf } from './link.js'

it('a link round-trips through a URL, whatever text it contains', () => {
  const actions = [put('A', '<b>&#', '%,;= "é🙂'), put('A', 'x', ''), get('B', 'x'), on(2, 'power'), partition('12A', 'B'), partition()]
  const link = { ...startOf('figure-8', 'old-term', 7), atMs: 9, actions: actions.map((action, atMs) => ({ atMs, action })) }
  expect(parseLink(new URL(`file:///page#${formatLink(link)}`).hash.slice(1))).toEqual(link)
})

it('the longest possible run fits in a link', () => {
  const action = append('A', '€'.repeat(LIMITS.keyLength), '€'.repeat(LIMITS.valueLength))
  const link = { ...startOf('free'), actions: Array(LIMITS.actions).fill({ atMs: LIMITS.runMs, action }) }
  expect(parseLink(formatLink(link))).toEqual(link)
})

it.each([
  ['scenario is missing', 'seed=1'],
  ['no scenario "constructor"', 'scenario=constructor'],
  ['no field "__proto__"', 'scenario=free&__proto__=1'],
  ['appears twice', 'scenario=free&scenario=retry'],
  ['does not belong', 'scenario=retry&rule=old-term'],
  ['seed "-1"', 'scenario=free&seed=-1'],
  ['time "120001"', 'scenario=free&at=120001'],
  ['hexadecimal', 'scenario=free&check=12'],
  ['no action "fly"', 'scenario=free&do=1,fly'],
  ['number of arguments', 'scenario=free&do=1,put,A,x'],
  ['percent-encoding', 'scenario=free&do=1,get,A,%E0'],
  ['A key has', 'scenario=free&do=1,get,A,123456789'],
  ['at most once', 'scenario=free&do=1,partition,12,2'],
  ['out of order', 'scenario=free&do=2,add;1,add'],
  ['more than 200 actions', `scenario=free&do=${'1,add;'.repeat(200)}1,add`],
  ['longer than', 'x'.repeat(MAX_LINK_LENGTH + 1)],
])('refuses an invalid link with a message that contains: %s', (reason, fragment) => {
  expect(() => parseLink(fragment)).toThrow(ActionRefusal)
  expect(() => parseLink(fragment)).toThrow(reason)
})
