import { existsSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { diskMachineConformance } from './conformance.js'
import { type Bug, COMMANDS, FileSum } from './file-sum.test-support.js'

const casesFor = (open: (directory: string) => FileSum | Promise<FileSum>) =>
  diskMachineConformance(() => ({ open, commands: COMMANDS, queries: ['sum' as const] }))

describe('a correct machine passes, is closed and leaves no files', () => {
  const opened: FileSum[] = []
  const open = (directory: string): Promise<FileSum> => {
    const machine = new FileSum(directory)
    opened.push(machine)
    return Promise.resolve(machine)
  }
  it.each(casesFor(open))('$name', async (each) => {
    await each.run()
    for (const { closes, directory } of opened.splice(0)) expect([closes, existsSync(directory)]).toEqual([1, false])
  })
})

it.each<[Bug, string, RegExp]>([
  ['index after rows', 'a crash during apply', /not that of its appliedIndex 0. Store the index in the same transaction/],
  ['index before rows', 'a crash during apply', /not that of its appliedIndex 2/],
  ['index at flush', 'a crash during apply', /not that of its appliedIndex 0/],
  ['index at close', 'a flushed state', /appliedIndex is 0, although entry 2 was flushed/],
  ['restores index first', 'a crash during restore', /after a crash during restore, with appliedIndex 12/],
  ['keeps the replaced file', 'a crash during restore', /after a restore, more commands, a flush and a crash/],
  ['restores no index', 'restore stores', /the stored appliedIndex is 0/],
])('catches the bug "%s"', async (bug, title, message) => {
  const found = casesFor((directory) => new FileSum(directory, bug)).find(({ name }) => name.startsWith(title))
  await expect(found?.run()).rejects.toThrow(message)
})

it('refuses a fixture without open', async () => {
  await expect(casesFor(undefined as never)[0]?.run()).rejects.toMatchObject({ code: 'INVALID' })
})
