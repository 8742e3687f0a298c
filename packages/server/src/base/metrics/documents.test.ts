import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { createMemberMetrics } from './member-metrics.js'

const text = readFileSync(new URL('../../../../../docs/metrics.md', import.meta.url), 'utf8')

describe('docs/metrics.md', () => {
  const { registry } = createMemberMetrics()

  it('names only declared metrics', () => {
    const named = text.match(/\bbalsa_\w+/g) ?? []
    expect(named).toContain('balsa_role')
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
