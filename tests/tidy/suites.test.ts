/** Tests how `npm test` counts results. A suite that crashed or ran no test counts as failed. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { resumable, stateOf } from '../../scripts/soak.ts'
import { countTap, countVitest, nodeTest, program } from '../../scripts/suite-runners.ts'

const file = (status: string, ...tests: readonly string[]) => ({
  name: 'a.test.ts',
  status,
  startTime: 5,
  endTime: 25,
  assertionResults: tests.map((test) => ({ status: test, fullName: `a ${test} test` })),
})
const vitest = (exitCode: number, ...files: readonly ReturnType<typeof file>[]) => {
  const { passed, failed } = countVitest({ testResults: files }, exitCode, '', false)
  return { passed, failed }
}

describe('vitest report', () => {
  it('counts passed and failed tests', () => {
    expect(vitest(1, file('failed', 'passed', 'failed'), file('passed', 'passed'))).toEqual({ passed: 2, failed: 1 })
  })
  it('counts a file that fails to load as failed', () =>
    expect(vitest(1, file('failed'), file('passed', 'passed'))).toEqual({ passed: 1, failed: 1 }))
  it('reports skipped tests separately', () =>
    expect(countVitest({ testResults: [file('passed', 'passed', 'skipped')] }, 0, '', false)).toMatchObject({
      passed: 1,
      skipped: ['a.test.ts: a skipped test'],
      times: [{ file: 'a.test.ts', elapsedMs: 20 }],
    }))
  it('counts an unhandled error as failed', () => expect(vitest(1, file('passed', 'passed'))).toEqual({ passed: 1, failed: 1 }))
  it('counts a crashed run as failed', () => expect(countVitest(null, 0, '', true)).toMatchObject({ passed: 0, failed: 1 }))
  it('counts an empty run as failed, unless that is allowed', () => {
    expect(vitest(0)).toEqual({ passed: 0, failed: 1 })
    expect(countVitest({ testResults: [] }, 0, '', true)).toMatchObject({ passed: 0, failed: 0 })
  })
})

describe('node:test output', () => {
  const tap = (pass: number, fail: number, cancelled: number): string => `# pass ${pass}\n# fail ${fail}\n# cancelled ${cancelled}\n`

  it('counts passed tests', () => expect(countTap(tap(3, 0, 0), 0)).toMatchObject({ passed: 3, failed: 0 }))
  it('reports skipped tests separately', () =>
    expect(countTap(`ok 4 - mounts # SKIP needs root\n${tap(3, 0, 0)}`, 0)).toMatchObject({ passed: 3, skipped: ['mounts: needs root'] }))
  it('counts cancelled tests as failed', () => expect(countTap(tap(3, 1, 2), 1)).toMatchObject({ passed: 3, failed: 3 }))
  it('counts a file without tests as failed', () => expect(countTap(tap(0, 0, 0), 0)).toMatchObject({ failed: 1 }))
  it('counts a crashed run as failed', () => expect(countTap('', 134)).toMatchObject({ passed: 0, failed: 1 }))
  it('counts a non-zero exit after passing tests as a failure', () =>
    expect(countTap(tap(3, 0, 0), 1)).toMatchObject({ passed: 3, failed: 1 }))
  it('removes only the passing tests from the failure output', () => {
    const test = (result: string, name: string, more = ''): string =>
      `# Subtest: ${name}\n${result} - ${name}\n  ---\n  duration_ms: 1\n${more}  ...\n`
    const failure = `# printed\n${test('not ok 2', 'two', "  error: 'why'\n")}`
    const { failures } = countTap(test('ok 1', 'one') + failure + test('ok 3', 'three') + tap(2, 1, 0), 1)
    expect(failures).toBe(failure + tap(2, 1, 0))
  })
})

describe('suites', () => {
  const script = (text: string): readonly string[] => [process.execPath, '-e', text]

  it('a program passes only if it exits with 0', async () => {
    expect(await program(script(''))()).toMatchObject({ passed: 1, failed: 0 })
    expect(await program(script('console.log("why"); process.exit(3)'))()).toMatchObject({ failed: 1, output: 'why\n' })
  })
  it('a program that cannot be started fails', async () => {
    expect(await program(['./no-such-program'])()).toMatchObject({ passed: 0, failed: 1 })
  })
  it('a program that exceeds its deadline fails', async () => {
    const result = await program(script('setInterval(() => {}, 1000)'), { deadlineMs: 300 })()
    expect(result).toMatchObject({ passed: 0, failed: 1 })
    expect(result.output).toMatch(/without an end/)
  })
  it('kills the children that a program leaves in its process group, which would hold the output pipe open', async () => {
    const child = `require('child_process').spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { stdio: 'inherit' })`
    const result = await program(script(`${child}; process.exit(0)`), { deadlineMs: 20_000 })()
    expect(result).toEqual({ passed: 1, failed: 0, output: '' })
  })
  it('a soak repeats a suite until it has passed, and then only if it is named', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'balsa-soak-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    let commits = 0
    const progress = () => ({ folder, seed: '1', commit: `commit ${++commits}` })
    const failures = async (name: string, code: number, isNamed = false) =>
      (await resumable(name, () => program(script(`process.exit(${code})`)), progress).run(isNamed)).failed
    expect([await failures('a', 1), await failures('a', 1), await failures('a', 0), await failures('a', 1)]).toEqual([1, 1, 0, 0])
    expect(await failures('b', 1)).toBe(1)
    expect(await resumable('a', () => program([]), progress).run()).toMatchObject({ passedOn: 'commit 3' })
    expect([await failures('a', 1, true), await failures('a', 1)]).toEqual([1, 1])
  })
  it('a soak notices a changed, a staged and a new file, unless the suite ignores it', () => {
    const folder = mkdtempSync(join(tmpdir(), 'balsa-soak-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const git = (...args: string[]) => execFileSync('git', args, { cwd: folder })
    const seen = new Set<string>()
    const isNewAfter = (name: string, text: string): boolean => {
      writeFileSync(join(folder, name), text)
      return seen.size < seen.add(stateOf(['*.md'], folder).toString('hex')).size
    }
    git('init', '--quiet')
    expect([isNewAfter('a.ts', '1'), isNewAfter('b.ts', '1'), isNewAfter('b.ts', '2')]).toEqual([true, true, true])
    expect(isNewAfter('c.md', '1')).toBe(false)
    git('add', '.')
    expect([isNewAfter('c.md', '2'), isNewAfter('c.md', '3'), isNewAfter('a.ts', '2')]).toEqual([true, false, true])
  })
  it('a folder without tests fails', async () => {
    expect(await nodeTest('tests/no-such-folder')()).toMatchObject({ passed: 0, failed: 1 })
  })
})
