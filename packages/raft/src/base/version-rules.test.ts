import { expect, it } from 'vitest'
import { hasRule, LATEST_VERSION, RULE_VERSIONS } from './version-rules.js'

it('a rule holds from its version on', () => {
  expect([1, 2, 3].map((version) => hasRule(version, 'epochs'))).toEqual([false, true, true])
})

it('the latest version has every rule', () => {
  expect(Math.max(...Object.values(RULE_VERSIONS))).toBe(LATEST_VERSION)
})
