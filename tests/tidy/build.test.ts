import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../scripts/processes.mjs'

it('asks for `npm ci`, and compiles nothing, after a pull has added a package', () => {
  const clone = mkdtempSync(join(tmpdir(), 'balsa-build-'))
  onTestFinished(() => rmSync(clone, { recursive: true }))
  cpSync(join(root, 'scripts'), join(clone, 'scripts'), { recursive: true })
  for (const folder of ['node_modules/@typescript/native', 'packages/added']) mkdirSync(join(clone, folder), { recursive: true })
  writeFileSync(join(clone, 'package.json'), JSON.stringify({ workspaces: ['packages/added'] }))
  writeFileSync(join(clone, 'packages/added/package.json'), JSON.stringify({ name: '@balsa/added' }))

  const { status, stderr } = spawnSync(process.execPath, [join(clone, 'scripts/build.ts')], { encoding: 'utf8' })
  expect(stderr).toMatch(/@balsa\/added is not installed\. Run `npm ci`/)
  expect(status).toBe(1)
  expect(readdirSync(join(clone, 'packages/added'))).toEqual(['package.json'])
})
