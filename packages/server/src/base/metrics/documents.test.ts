import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { createMemberMetrics } from './member-metrics.js'

const read = (path: string): string => readFileSync(new URL(`../../../../../${path}`, import.meta.url), 'utf8')
const text = read('docs/metrics.md') + read('deploy/alerts.yaml')

describe('docs/metrics.md', () => {
  const { registry } = createMemberMetrics()

  it('names only declared metrics', () => {
    // A host writes the series of its groups' states itself. node/host has their tests.
    const named = (text.match(/\bbalsa_(?!group)\w+/g) ?? []).map((name) => name.replace(/_bucket$/, ''))
    expect(named).toContain('balsa_has_leader')
    expect(registry.describe().map(({ name }) => name)).toEqual(expect.arrayContaining(named))
  })

  it("can refer to a new member's page for every metric's meaning and label values", () => {
    const page = registry.render()
    for (const { name, help, labels } of registry.describe()) {
      expect(page).toContain(`# HELP ${name} ${help}`)
      for (const [label, values] of Object.entries(labels))
        for (const value of values) expect(page).toMatch(new RegExp(`^${name}.*${label}="${value}"`, 'm'))
    }
  })
})
