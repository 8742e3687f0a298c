import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { describeFlags, FLAGS } from './config/flags.js'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

describe('docs/flags.md', () => {
  it('states the default limits on connections and streams', () => {
    const stated = /accepts (\S+) client connections, (\S+) from one address, and (\S+) streams/.exec(read('docs/flags.md')) ?? []
    const flags = [FLAGS['max-connections'], FLAGS['max-connections-per-address'], FLAGS['max-concurrent-streams']]
    expect(stated.slice(1).map((count) => count.replace(',', ''))).toEqual(flags.map((flag) => flag.default))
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
