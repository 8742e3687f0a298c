import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { describeFlags } from './config/flags.js'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

describe('docs/flags.md', () => {
  it('lists every flag of balsad as it is declared', () => {
    const rows = describeFlags().map(({ flag, help }) => `| \`${flag}\` | ${help} |`)
    expect(
      read('docs/flags.md')
        .split('\n')
        .filter((line) => line.startsWith('| `--')),
    ).toEqual(rows)
  })

  it('states the rule by which every flag names its variable', () => {
    expect(read('docs/flags.md')).toContain('`--data-dir` overrides `BALSA_DATA_DIR`')
    for (const { flag, environment } of describeFlags())
      expect(environment).toBe(
        `BALSA_${flag
          .replace(/^--| .*/g, '')
          .replaceAll('-', '_')
          .toUpperCase()}`,
      )
  })
})
