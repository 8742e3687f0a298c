// @ts-check
/** Reads the table of redis.md. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'

export const redisPage = () => readFileSync(join(root, 'docs/redis.md'), 'utf8')

export const redisRows = () =>
  (redisPage().match(/^\|.*/gm) ?? []).slice(2).map((row) => {
    const [, commands, call, verb, stated] = /^\| `(.+?)` \| `(.+?)` \| (?:(Rejects with|Yields) )?(?:`(.+)` )?\|$/.exec(row) ?? []
    if (commands === undefined || call === undefined) throw new Error(`cannot read this row of redis.md: ${row}`)
    return { commands: commands.split('`, `'), call, verb, stated }
  })
