/** The data that the tests of `salvage` damage. */
import { cpSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'

export const KEYS = Array.from({ length: 50 }, (_, at) => `key/${100 + at}`)
export const valueOf = (name) => `<${name}>`.padStart(500)

/** Creates a data directory in the state that a crash leaves: the last put is only in the log. */
export async function writeForSalvage(dataDir, open) {
  const first = await open({ dataDir, maxLogBytes: 1_000_000 })
  await first.put(KEYS[0], valueOf('overwritten'))
  for (const key of KEYS) await first.put(key, valueOf(key))
  while (readdirSync(dataDir).some((name) => name.startsWith('wal-0000000000000001.'))) await first.put('padding', Buffer.alloc(1_000_000))
  await first.close()
  cpSync(join(dataDir, 'tables'), `${dataDir}.tables`, { recursive: true })
  const second = await open({ dataDir })
  await second.put('newest', 'in the log')
  await second.close()
  rmSync(join(dataDir, 'tables'), { recursive: true })
  renameSync(`${dataDir}.tables`, join(dataDir, 'tables'))
}
