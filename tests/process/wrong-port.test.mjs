/** `balsactl` at a peer port that accepts no clients. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { replicate } from 'balsa'
import { run } from '../../scripts/processes.mjs'
import { BALSACTL } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'

test('balsactl says that the port of replicate accepts no clients, over each protocol', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'balsa-wrong-port-'))
  const [a, secret] = [`127.0.0.1:${await pickPort()}`, 's'.repeat(32)]
  const value = await replicate({
    id: 'a',
    members: { a },
    secret,
    dataDir: join(root, 'a'),
    version: 1,
    initial: {},
    commands: { none: () => 0 },
  })
  t.after(() => value.close().then(() => rmSync(root, { recursive: true })))
  for (const command of [['snapshot', 'save', join(root, 'backup')], ['user', 'list'], ['get', 'key'], ['status']]) {
    const args = [process.execPath, BALSACTL, '--endpoints', `peer://${a}`, '--timeout=2s', ...command]
    const { exitCode, output } = await run(args, { env: { BALSA_SECRET: secret } })
    assert.match(output, /this port accepts no clients/)
    assert.notEqual(exitCode, 0)
  }
})
