import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { lockDataDirectory } from './data-directory.js'

const project = mkdtempSync(join(tmpdir(), 'balsa-ignore-'))
afterAll(() => rmSync(project, { recursive: true }))
const git = (...args: string[]): string => execFileSync('git', args, { cwd: project, encoding: 'utf8', stdio: 'pipe' })

it('keeps Git from offering the files of a new data directory', async ({ skip }) => {
  skip(spawnSync('git', ['--version']).error !== undefined, 'needs Git')
  git('init')
  const directory = await lockDataDirectory(join(project, 'data/a'), {})
  writeFileSync(join(directory.path, 'identity'), '')
  await directory.close()
  writeFileSync(join(project, 'app.js'), '')
  expect(git('status', '--porcelain', '--untracked-files=all', 'data', 'app.js')).toBe('?? app.js\n')
})

it.each([{}, { 'app.js': '' }, { '.gitignore': 'own' }])('leaves a directory with %o as it was', async (files) => {
  const path = join(mkdtempSync(join(project, 'other-')), 'data')
  mkdirSync(path, { mode: 0o700 })
  for (const [name, text] of Object.entries(files)) writeFileSync(join(path, name), text)
  await (await lockDataDirectory(path, {})).close()
  expect(Object.fromEntries(readdirSync(path).map((name) => [name, readFileSync(join(path, name), 'utf8')]))).toEqual(files)
})
