/** Evaluates deploy/alerts.yaml with Prometheus's own `promtool`, on the text that a member has served. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect } from 'vitest'

export const RULES = fileURLToPath(new URL('../../deploy/alerts.yaml', import.meta.url))
export const hasPromtool = spawnSync('promtool', ['--version']).error === undefined

export interface Scrapes {
  /** The metrics before the fault. */
  readonly before: string
  readonly after: string
  /** The group that the alert must name, alone. */
  readonly group?: string | undefined
  /** Set if a busy machine can raise the alert before the fault. */
  readonly mayFireBefore?: boolean
}

function valuesOf(text: string): Map<string, string> {
  const lines = text.split('\n').filter((line) => line.startsWith('balsa_'))
  return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), line.slice(line.lastIndexOf(' ') + 1)]))
}

/** Replays `before` once a minute for five minutes, and then `after`. The alert must be silent at first, and fire within three minutes. */
export function expectToFire(alert: string, { before, after, group, mayFireBefore = false }: Scrapes): void {
  const [early, late] = [valuesOf(before), valuesOf(after)]
  const fiveTimes = (value: string): string[] => Array<string>(5).fill(value)
  const series = [...new Set([...early.keys(), ...late.keys()])].map((name) => ({
    series: name,
    values: [...fiveTimes(early.get(name) ?? '_'), ...fiveTimes(late.get(name) ?? 'stale')].join(' '),
  }))
  const expr = `group by (group) (ALERTS{alertname="${alert}", alertstate="firing"})`
  const silent = { expr, eval_time: '4m', exp_samples: [] }
  const firing = { expr, eval_time: '8m', exp_samples: [{ labels: group === undefined ? '{}' : `{group="${group}"}`, value: 1 }] }
  const test = { interval: '1m', input_series: series, promql_expr_test: mayFireBefore ? [firing] : [silent, firing] }
  const directory = mkdtempSync(join(tmpdir(), 'balsa-alerts-'))
  try {
    const path = join(directory, 'test.yaml')
    // JSON is also YAML.
    writeFileSync(path, JSON.stringify({ rule_files: [RULES], evaluation_interval: '1m', tests: [test] }))
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', path], { encoding: 'utf8' })
    expect(status, stdout + stderr).toBe(0)
  } finally {
    rmSync(directory, { recursive: true })
  }
}
