import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openDataDirectory } from '../fs/data-directory.js'
import { newDirectory } from '../storage/disk-backend.test-support.js'
import { requireNodeRelease } from './node-release.js'

const { engines } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))

it.each(['20.20.2', '24.16.0', '26.9.1'])('refuses Node.js %s, and names the release in engines', (node) => {
  expect(() => requireNodeRelease({ node })).toThrow(`needs Node.js ${engines.node.replace('>=', '')} or later, but this is ${node}`)
})

it.each([{ node: '26.10.0' }, { node: '27.0.0' }, { node: '24.3.0', bun: '1.5.0' }, { node: '24.2.0', deno: '2.9.10' }])(
  'accepts %o',
  (versions) => {
    expect(() => requireNodeRelease(versions)).not.toThrow()
  },
)

it('creates no data directory on an older release', async () => {
  const directory = join(await newDirectory(), 'data')
  const versions = vi.spyOn(process, 'versions', 'get').mockReturnValue({ ...process.versions, node: '20.20.2' })
  onTestFinished(() => versions.mockRestore())
  await expect(openDataDirectory(directory)).rejects.toMatchObject({ code: 'CONFIG' })
  expect(existsSync(directory)).toBe(false)
})
