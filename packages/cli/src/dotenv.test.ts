import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { run } from './cli.test-support.js'
import { secretInDotenv } from './dotenv.js'

it.each([
  ['A=1\nBALSA_SECRET=ab+/c=\nB=2\n', 'ab+/c='],
  ['# BALSA_SECRET=old\nexport BALSA_SECRET=abc # new\nMY_BALSA_SECRET=x\nBALSA_SECRET_2=y', 'abc'],
  ["BALSA_SECRET='a$b#\\c'", 'a$b#\\c'],
  ['BALSA_SECRET=old\nBALSA_SECRET="a b"\n', 'a b'],
  ["BALSA_SECRET=a\nHELP='\nBALSA_SECRET=b\n'", 'a'],
  ['BALSA_SECRET=a#b\n', 'a'],
])('reads the secret in %j', (text, secret) => {
  expect(secretInDotenv(text)).toBe(secret)
})

it.each(['', '""'])('refuses the empty secret %j', (value) => {
  expect(() => secretInDotenv(`A=1\nBALSA_SECRET=${value}\n`)).toThrow('BALSA_SECRET is empty')
})

it('sends nothing if --dotenv has no usable secret, even with one in the environment', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-dotenv-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = join(directory, '.env')
  writeFileSync(file, 'CLUSTER_TOKEN=production\n')
  writeFileSync(`${file}.latin1`, `BALSA_SECRET=${'é'.repeat(32)}\n`, 'latin1')
  for (const [args, message] of [
    [['status', '--dotenv', `${file}.latin1`], 'not UTF-8'],
    [['status', '--dotenv', file], 'no line BALSA_SECRET'],
    [['--dotenv', `${file}.missing`, 'status'], 'ENOENT'],
    [['status', '--dotenv', file, '--secret-file', file], 'not both'],
    [['status', '--dotenv', file, '--user', 'a:b'], 'takes only the secret'],
    [['migrate', '--from', '127.0.0.1:1', '--to', '127.0.0.1:2', '--dotenv', file], 'needs client ports'],
  ] as const) {
    const ran = await run(args, { environment: { BALSA_SECRET: 's'.repeat(32) } })
    expect(ran).toMatchObject({ code: 2, err: expect.stringContaining(message) })
  }
})
