import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { run } from './cli.test-support.js'
import { secretInDotenv } from './dotenv.js'

it.each([
  ['A=1\nBALSA_SECRET=ab+/c=\nB=2\n', 'ab+/c='],
  ['# BALSA_SECRET=old\r\n export BALSA_SECRET = abc # new\r\nMY_BALSA_SECRET=x\r\nBALSA_SECRET_2=y', 'abc'],
  ["BALSA_SECRET='a$b\\c'", 'a$b\\c'],
  ['BALSA_SECRET=two  words\t # comment', 'two  words'],
  ['BALSA_SECRET="a"\t# comment', 'a'],
  ['# Schlüssel\nCITY=Köln\nBALSA_SECRET=a', 'a'],
  ['BALSA_SECRET=a\nHELP="say \\"\nBALSA_SECRET=b\n" # comment', 'a'],
  ["BALSA_SECRET=a\nHELP='\nBALSA_SECRET=b\n'", 'a'],
  ['# A="\nB=it\'s\nBALSA_SECRET=a\nC=its\'\n# "', 'a'],
  ['BALSA_SECRET=a\nHELP="\nBALSA_SECRET=b\n"#comment', 'a'],
  ["BALSA_SECRET=a\nHELP='\nBALSA_SECRET=b\n'#comment", 'a'],
  ['BALSA_SECRET="a"#comment\nDIR="C:\\data\\"\nCOLOR="#fff"', 'a'],
  ['DIR="C:\\data"\nBALSA_SECRET=a\nCOLOR="#fff"', 'a'],
  ['A=`x\nBALSA_SECRET=a\n# see `#12`', 'a'],
  ['BALSA_SECRET=a\t', 'a'],
  ['BALSA_SECRET=old\nA=`x\nBALSA_SECRET=a\nB=y`\n', 'a'],
  ['A=`x\nBALSA_SECRET=a\nB=y`\n', 'a'],
  ['BALSA_SECRET: old\nBALSA_SECRET=a', 'a'],
  ['BALSA_SECRET="a\nb"\n', 'a\nb'],
])('reads the secret in %j', (text, secret) => {
  expect(secretInDotenv(Buffer.from(text, 'latin1'))).toBe(secret)
})

it.each(['hid$den', '"hid$den"', 'hid#den', 'hidé', '"hid" BALSA_SECRET=den', '"hidden', 'hid\\den', '', '""'])(
  'refuses %j by its line, without quoting it',
  (value) => {
    const read = () => secretInDotenv(Buffer.from(`A=1\nBALSA_SECRET=${value}\n`, 'latin1'))
    expect(read).toThrow(/^line 2: /)
    expect(read).not.toThrow(/hid/)
  },
)

it.each([
  ['A=1\nBALSA_SECRET=hidden\t# hidden too', 'hidden'],
  ['DIR="C:\\data\\"\nBALSA_SECRET=hidden\nB="b"', 'hidden'],
  ['DIR="C:\\data\\"\nBALSA_SECRET="hidden=="', 'hidden=='],
  ['DIR="C:\\data\\"\nBALSA_SECRET="hidden"#comment\nCOLOR="#fff"', 'hidden'],
  ['DIR="C:\\data\\"\nBALSA_SECRET=hidden\nCOLOR="#fff"', 'hidden'],
  ['A="not closed\nBALSA_SECRET="hidden=="', 'hidden=='],
  ['HELP="\nBALSA_SECRET=hidden\n"B=1', 'hidden'],
  ['HELP="\nBALSA_SECRET=hidden\nC:\\data\\"', 'hidden'],
  ['A=1\nBALSA_SECRET=hidden\nBALSA_SECRET: b', 'hidden'],
  ['A=1\nBALSA_SECRET=hidden\nA="x" BALSA_SECRET=c', 'hidden'],
  ["A=1\nBALSA_SECRET='hidden\\' # it's", 'hidden\\'],
  ['A=1\r\nBALSA_SECRET="hidden\r\ntoo"\r\n', 'hidden\ntoo'],
  ['A=1\nBALSA_SECRET=hidden\rB=c\r', 'hidden'],
  ['A=1\rBALSA_SECRET=hidden\n', 'hidden'],
  ['BALSA_SECRET=old\rBALSA_SECRET="a #c"  \r', 'a #c'],
  ['A=1\nBALSA_SECRET=\u3000hidden\n', 'hidden'],
  ['A=1\nBALSA_SECRET=hidden\ufeff\n', 'hidden'],
  ["A=1\nBALSA_SECRET=hidden's\ufeff\n", "hidden's"],
  ['A=1\nBALSA_SECRET=hidden\u0085\n', 'hidden\u0085'],
  ['BALSA_SECRET=a\u3000b # c\u3000\r\n', 'a\u3000b'],
  ["BALSA_SECRET='\u3000a\u3000'\r", '\u3000a\u3000'],
])('reads the secret in the unusual file %j', (text, secret) => {
  expect(secretInDotenv(Buffer.from(text))).toBe(secret)
})

it.each(['utf8', 'utf16le'] as const)('reads %s with a byte order mark', (encoding) => {
  expect(secretInDotenv(Buffer.from('\ufeffBALSA_SECRET=clé\r\n', encoding))).toBe('clé')
})

it('sends nothing if --dotenv has no usable secret, even with one in the environment', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-dotenv-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = join(directory, '.env')
  writeFileSync(file, 'CLUSTER_TOKEN=production\n')
  for (const [args, message] of [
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
