import { describe, expect, it } from 'vitest'
import { fromText } from './bytes.js'
import { Commands } from './commands.js'

const commands = new Commands('127.0.0.1:2379')
const [key, value] = [fromText("it's"), fromText('50 %\\')]
/** Strips the program name and the endpoint flag. */
const words = (line: string): string => line.replace('balsactl --endpoints 127.0.0.1:2379 ', '')

describe('command lines', () => {
  it('quotes command lines for a shell', () => {
    expect(commands.status()).toBe('balsactl --endpoints 127.0.0.1:2379 status')
    expect(words(commands.revokeLease('00000000000000ff'))).toBe('lease revoke 00000000000000ff')
    expect(words(commands.get(key))).toBe(`get 'it'\\''s'`)
    expect(words(commands.list(new Uint8Array(0)))).toBe(`get --prefix --keys-only --limit 100 ''`)
    expect(words(commands.get(fromText('-x')))).toBe('get -- -x')
    expect(words(commands.get(fromText('x'), 42))).toBe('get --rev 42 x')
  })

  it('uses --hex for unprintable bytes and for a lone dash', () => {
    expect(words(commands.get(Uint8Array.of(255, 0)))).toBe('get --hex ff00')
    expect(words(commands.put(fromText('a'), fromText('-'), 0))).toBe('put --if-absent --hex 61 2d')
    expect(words(commands.put(fromText('a'), new Uint8Array(1000), 7))).toBe('put --if-revision 7 --keep-lease a - < FILE')
  })

  it('builds delete commands with the same revision condition as the console uses', () => {
    expect(words(commands.delete(value, 7))).toBe(`printf 'if\\nmodified "50 %%\\\\\\\\" = 7\\nthen\\ndel "50 %%\\\\\\\\"\\n' | txn`)
    expect(words(commands.deletePrefix(fromText('a/'), 7))).toBe(
      `printf 'if\\nmodified --prefix "a/" < 8\\nthen\\ndel --prefix "a/"\\n' | txn`,
    )
    expect(words(commands.delete(Uint8Array.of(255), 7))).toBe('del --hex ff')
  })
})
