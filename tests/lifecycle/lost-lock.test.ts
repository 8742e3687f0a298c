/** What a member does when another program deletes its lock file. */
import { readdirSync, renameSync, rmSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { ENTRY_POINTS, type EntryPoint, nodeSite } from './sites.js'

describe.skipIf(process.platform === 'win32')('with lock files (not on Windows)', () => {
  it.each(Object.keys(ENTRY_POINTS) as EntryPoint[])(
    '%s renews its lock file, but stops writing if another process got in',
    async (entryPoint) => {
      const site = await nodeSite(entryPoint)
      const node = await site.start('m1', { alone: true })
      const claims = () => readdirSync(site.path('m1')).filter((name) => name.startsWith('lock-'))
      const [own = ''] = claims()
      rmSync(site.path('m1', own))
      await expect.poll(claims, { timeout: 60_000 }).toEqual([own])
      expect(await node.add()).toBe(1)

      renameSync(site.path('m1', own), site.path('m1', 'lock-1-0123456789abcdef.sock'))
      expect(await node.stopped).toMatchObject({ code: 'LOCKED' })
      const files = await site.files('m1')
      await node.close()
      expect(await site.files('m1')).toEqual(files)
      expect(await (await site.start('m1', { alone: true })).add()).toBe(2)
    },
  )
})
