/**
 * Runs the scripts in testdata/ and compares their traces. After an intended change of behaviour, run `BALSA_REWRITE=1 npx vitest run
 * packages/raft/src/core/golden.test.ts` and review the diff. golden-script.test-support.ts describes the commands.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { runScript } from '../testing/core/golden-script.test-support.js'

const folder = fileURLToPath(new URL('../../testdata/', import.meta.url))
const rewrite = process.env['BALSA_REWRITE'] !== undefined || process.argv.includes('--rewrite')
const names = readdirSync(folder)
  .filter((name) => name.endsWith('.txt'))
  .sort()

describe('golden scripts', () => {
  it('testdata holds more than 20 scripts', () => expect(names.length).toBeGreaterThan(20))

  it.each(names)('%s produces its recorded trace', (name) => {
    const path = `${folder}${name}`
    const script = readFileSync(path, 'utf8')
    const actual = runScript(script)
    if (rewrite) writeFileSync(path, actual)
    else expect(actual).toBe(script)
  })
})

describe('the script runner', () => {
  it('replaces recorded output with the actual output', () => {
    expect(runScript('> found 1 2 3\n  something else')).toBe('> found 1 2 3\n  voters=1,2,3')
  })

  it('refuses an unknown command, and the delivery of a message that is not queued', () => {
    expect(() => runScript('> vote 1')).toThrow('unknown command')
    expect(() => runScript('> found 1\n> deliver to=1')).toThrow('no such message')
  })
})
