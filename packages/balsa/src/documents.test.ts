import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { run } from '../../cli/src/cli.test-support.js'
import { EXIT_MEANINGS } from '../../cli/src/io.js'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

describe('docs/cli.md', () => {
  const text = read('docs/cli.md')

  it('docs/cli.md lists the same exit codes as --help', () => {
    const rows = EXIT_MEANINGS.map(([code, meaning]) => `| ${code} | ${meaning} |`)
    expect(text.split('\n').filter((line) => /^\| \d \|/.test(line))).toEqual(rows)
  })

  it.each([
    ...[
      'get',
      'put',
      'append',
      'del',
      'status',
      'endpoint health',
      'endpoint defrag',
      'member list',
      'member add',
      'member replace',
      'member promote',
    ],
    ...[
      'watch',
      'txn',
      'export',
      'import',
      'dev',
      'compact',
      'lease grant',
      'lease revoke',
      'lease keep-alive',
      'lease list',
      'lease info',
    ],
    'snapshot convert',
    ...['member demote', 'member remove', 'member update', 'transfer-leader'],
    ...['lock', 'elect', 'alarm list', 'alarm disarm', 'snapshot save', 'snapshot status', 'snapshot restore', 'recover', 'check-history'],
    ...['group list', 'group backup', 'group restore'],
  ])('docs/cli.md documents every option of %s', async (command) => {
    const { out } = await run([...command.split(' '), '--help'])
    expect(text).toContain(`## ${command}\n`)
    for (const [option] of out.matchAll(/--[a-z][a-z0-9-]+(?= [<a-z]| {2}|$)/gm))
      if (option !== '--help') expect(text, option).toContain(`\`${option}`)
  })
})
