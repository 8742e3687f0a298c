import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { describeFlags } from './config/flags.js'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

describe('docs/flags.md', () => {
  it('documents every declared flag of balsad in docs/flags.md', () => {
    const rows = describeFlags().map(({ flag, help }) => `| \`${flag}\` | ${help} |`)
    expect(
      read('docs/flags.md')
        .split('\n')
        .filter((line) => line.startsWith('| `--')),
    ).toEqual(rows)
  })

  it("documents how a flag's environment variable is named, and names every variable that way", () => {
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
