import { cpSync, globSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import type { StateMachine } from '@balsa/raft'
import { freePorts } from 'test-ports'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { openMachineHost } from '../../../node/src/host/host.js'
import { run } from '../cli.test-support.js'
import type { Finding } from '../doctor/finding.js'

const nothing: StateMachine<null, null, null> = {
  apply: (batch) => batch.map(() => null),
  query: () => null,
  snapshot: async function* () {},
  restore: () => Promise.resolve(),
}

describe("doctor on a stopped host's directory", () => {
  const root = mkdtempSync(join(tmpdir(), 'balsa-doctor-'))
  /** Each group's folder, relative to host a's directory. */
  const folders = new Map<string, string>()

  beforeAll(async () => {
    const [portA, portB] = await freePorts(2)
    const open = (id: string) =>
      openMachineHost({
        id,
        hosts: { a: `127.0.0.1:${portA}`, b: `127.0.0.1:${portB}` },
        dataDir: join(root, id),
        exactlyOnce: true,
        stateMachine: ({ name, directory }) => {
          if (id === 'a') folders.set(name, relative(join(root, id), dirname(directory)))
          return { ...nothing }
        },
      })
    const [a, b] = await Promise.all([open('a'), open('b')])
    await a.create('acme')
    // Fill the list's log, so that one group is in its snapshot and the others are in the log after it.
    while (globSync(join(root, 'a', '*.snapshot')).length === 0)
      await Promise.allSettled(Array.from({ length: 500 }, () => a.delete('€'.repeat(256))))
    await Promise.all([a.create('bolt'), a.create('deleted'), b.create('elsewhere', { hosts: ['b'] })])
    await a.delete('deleted')
    await (await a.group('acme')).propose(Uint8Array.of(1))
    await Promise.all([a.close(), b.close()])
  })
  afterAll(() => rmSync(root, { recursive: true }))

  /** Checks a copy of host a's directory, after `damage` has changed it. Findings are keyed by their subject without the directory. */
  async function doctor(damage: (files: (pattern: string) => string[]) => void) {
    const directory = mkdtempSync(join(tmpdir(), 'balsa-doctor-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    cpSync(join(root, 'a'), directory, { recursive: true })
    const files = (pattern: string): string[] => globSync(join(directory, pattern))
    damage(files)
    const changeTimes = () => files('*/**/*').map((path) => [path, statSync(path).ctimeMs])
    const before = changeTimes()
    const { code, out } = await run(['doctor', '--data-dir', directory, '-o', 'json'])
    expect(changeTimes()).toEqual(before)
    const findings = (JSON.parse(out) as { findings: Finding[] }).findings.filter(({ level }) => level !== 'warning')
    const levels = Object.fromEntries(findings.map(({ subject, level }) => [subject.replace(`${directory}: `, ''), level]))
    return { code, levels, problems: findings.filter(({ level }) => level === 'problem') }
  }

  const overwrite = (path: string): void => writeFileSync(path, readFileSync(path).fill(0x55))

  it('names each group that the host has', async () => {
    const { code, levels } = await doctor(() => undefined)
    expect({ code, levels }).toEqual({ code: 0, levels: { 'list of groups': 'ok', 'group "acme"': 'ok', 'group "bolt"': 'ok' } })
  })

  it('reports every group whose log is destroyed', async () => {
    const { code, levels } = await doctor((files) => files('groups/**/*.wal').forEach(overwrite))
    expect({ code, levels }).toEqual({ code: 1, levels: { 'list of groups': 'ok', 'group "acme"': 'problem', 'group "bolt"': 'problem' } })
  })

  it('reports a group whose directory is missing, with the command that replaces it', async () => {
    const { levels, problems } = await doctor((files) => rmSync(files(folders.get('bolt') ?? '')[0] ?? '', { recursive: true }))
    expect(levels).toEqual({ 'list of groups': 'ok', 'group "acme"': 'ok', 'group "bolt"': 'problem' })
    expect(problems).toMatchObject([
      { text: expect.stringMatching(/^DISK_REPLACED/), next: expect.stringContaining('balsactl group move bolt --from a --to a') },
    ])
  })

  it('reports every group if the folder of all groups is missing', async () => {
    const { levels } = await doctor((files) => rmSync(files('groups')[0] ?? '', { recursive: true }))
    expect(levels).toEqual({ 'list of groups': 'ok', 'group "acme"': 'problem', 'group "bolt"': 'problem' })
  })

  it.each([
    ['destroyed', (files: (pattern: string) => string[]) => files('*.wal').forEach(overwrite)],
    ['missing', (files: (pattern: string) => string[]) => files('!(groups)').forEach((path) => rmSync(path, { recursive: true }))],
  ])('checks the groups by their folders if the list is %s', async (_how, damage) => {
    const { levels, problems } = await doctor(damage)
    expect(problems[0]?.next).toMatch(/replaceLostDisk.*balsactl recover/)
    expect(problems[0]?.next).not.toMatch(/member replace|salvage/)
    expect(levels).toEqual({
      'list of groups': 'problem',
      [`group in ${folders.get('acme')}`]: 'ok',
      [`group in ${folders.get('bolt')}`]: 'ok',
    })
  })
})
