import { Option } from 'commander'
import { expect, it } from 'vitest'
import { withPlainSwitches } from './boolean-flags.js'

const OPTIONS = ['-f, --force', '--no-wait', '--name <name>'].map((flags) => new Option(flags))
const rewritten = (line: string): string => withPlainSwitches(line.split(' '), OPTIONS).join(' ')

it.each([
  ['a --force=true b', 'a --force b'],
  ['a --force=False b', 'a b'],
  ['-f=1 --no-wait=T', '-f --no-wait'],
  ['-f --no-wait --force=0', '--no-wait'],
  ['--force=false --force', '--force'],
  ['--name=false --name --force=false --other=true', '--name=false --name --force=false --other=true'],
  ['--name --force --force=false --name', '--name --force --name'],
  ['--force -- job --force=false', '--force -- job --force=false'],
])('rewrites the arguments "%s" as "%s"', (line, expected) => expect(rewritten(line)).toBe(expected))

it.each(['--force=', '--force=no'])('rejects the flag %s', (line) => expect(() => rewritten(line)).toThrow(/--force must be true or false/))
