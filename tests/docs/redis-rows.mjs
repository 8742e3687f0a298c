// @ts-check
/** Reads the table of commands in redis.md. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'

export const redisPage = () => readFileSync(join(root, 'docs/redis.md'), 'utf8')

const commandsSection = () => /^## Commands$(.*?)^## /ms.exec(redisPage())?.[1] ?? assert.fail('redis.md has no section "Commands"')

export const redisRows = () =>
  (commandsSection().match(/^\|.*/gm) ?? []).slice(2).map((row) => {
    const [, commands, call, verb, stated] = /^\| `(.+?)` \| `(.+?)` \| (?:(Rejects with|Yields) )?(?:`(.+)` )?\|$/.exec(row) ?? []
    if (commands === undefined || call === undefined) throw new Error(`cannot read this row of redis.md: ${row}`)
    return { commands: commands.split('`, `'), call, verb, stated }
  })
