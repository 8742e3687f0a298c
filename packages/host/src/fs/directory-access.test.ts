import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { newDirectory } from '../storage/disk-backend.test-support.js'
import { openDataDirectory } from './data-directory.js'

const IS_WINDOWS = process.platform === 'win32'
const NO_MODES = 'Windows has no file modes'
const NO_LINKS = 'on Windows, symbolic links need a privilege'

const modeOf = (path: string): number => fs.statSync(path).mode & 0o777

async function warningsOf(path: string): Promise<string[]> {
  const warnings: string[] = []
  await (await openDataDirectory(path, { onWarning: (message) => warnings.push(message) })).close()
  return warnings
}

/** Creates a data directory with the group-writable modes that Kubernetes' fsGroup leaves. */
async function volume(): Promise<{ readonly root: string; readonly modes: () => number[] }> {
  const root = await newDirectory()
  const directories = ['.', 'tables', 'lost+found'].map((name) => join(root, name))
  const files = ['identity', 'tables/CURRENT'].map((name) => join(root, name))
  for (const path of directories) fs.mkdirSync(path, { recursive: true })
  for (const path of files) fs.writeFileSync(path, '')
  for (const path of directories) fs.chmodSync(path, 0o2770)
  for (const path of files) fs.chmodSync(path, 0o660)
  return { root, modes: () => [...directories, ...files].map(modeOf) }
}

it("removes group access from the data directory and from Balsa's files", async ({ skip }) => {
  skip(IS_WINDOWS, NO_MODES)
  const { root, modes } = await volume()
  expect(await warningsOf(root)).toEqual([])
  expect(modes()).toEqual([0o700, 0o700, 0o770, 0o600, 0o600])
})

it('keeps the mode of a directory that holds other files, and warns', async ({ skip }) => {
  skip(IS_WINDOWS, NO_MODES)
  const { root, modes } = await volume()
  fs.writeFileSync(join(root, 'notes.txt'), '')
  expect(await warningsOf(root)).toEqual([expect.stringContaining('mode 2770')])
  expect(modes()).toEqual([0o770, 0o700, 0o770, 0o600, 0o600])
})

it("accepts another user's volume and warns about what it cannot restrict", async ({ skip }) => {
  skip(IS_WINDOWS, NO_MODES)
  const { root, modes } = await volume()
  const user = vi.spyOn(process as { geteuid: () => number }, 'geteuid').mockReturnValue(54_321)
  onTestFinished(() => user.mockRestore())
  expect(await warningsOf(root)).toEqual([expect.stringContaining('other users can delete'), expect.stringContaining('3 data file(s)')])
  expect(modes()).toEqual([0o770, 0o770, 0o770, 0o660, 0o660])
})

it('neither creates nor changes a directory that is only inspected', async ({ skip }) => {
  skip(IS_WINDOWS, NO_MODES)
  const { root, modes } = await volume()
  await (await openDataDirectory(root, { inspectOnly: true })).close()
  expect(modes()).toEqual([0o770, 0o770, 0o770, 0o660, 0o660])
  await expect(openDataDirectory(join(root, 'typo'), { inspectOnly: true })).rejects.toThrow('does not exist')
})

it('follows a symbolic link and shares the lock with its target', async ({ skip }) => {
  skip(IS_WINDOWS, NO_LINKS)
  const [target, link] = [await newDirectory(), join(await newDirectory(), 'link')]
  fs.symlinkSync(target, link)
  const directory = await openDataDirectory(link)
  expect(directory.path).toBe(fs.realpathSync(target))
  await expect(openDataDirectory(target)).rejects.toMatchObject({ code: 'LOCKED' })
  await directory.close()
})

it.for([
  ['dangling', /symbolic link/],
  ['file', /not a directory/],
  ['file/data', /ENOTDIR|not a directory/],
] as const)('refuses "%s", which cannot be a directory, and says why', async ([name, reason], { skip }) => {
  skip(IS_WINDOWS && name === 'dangling', NO_LINKS)
  const root = await newDirectory()
  if (name === 'dangling') fs.symlinkSync(join(root, 'unmounted'), join(root, 'dangling'))
  fs.writeFileSync(join(root, 'file'), '')
  await expect(warningsOf(join(root, name))).rejects.toMatchObject({ code: 'DATA_DIRECTORY', message: expect.stringMatching(reason) })
})

it("keeps root from writing into another user's data", async ({ skip }) => {
  skip(process.getuid?.() !== 0, 'chown needs root')
  const { root } = await volume()
  fs.chownSync(join(root, 'identity'), 12_345, 12_345)
  await expect(warningsOf(root)).rejects.toMatchObject({ code: 'DATA_DIRECTORY', hint: expect.stringContaining("sudo -u '#12345'") })
})
