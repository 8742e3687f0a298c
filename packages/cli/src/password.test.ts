import { PassThrough, Readable } from 'node:stream'
import { expect, it } from 'vitest'
import type { Io } from './io.js'
import { newPassword, secretLine, withPassword } from './password.js'

function terminal(typed: string, environment: Io['environment'] = {}) {
  const shown: string[] = []
  let hidden = false
  const stdin = Object.assign(new PassThrough(), { isTTY: true, setRawMode: (raw: boolean) => void (hidden = raw) })
  const io: Io = {
    environment,
    stdin,
    stdoutIsTerminal: true,
    hasReader: () => true,
    out: async () => undefined,
    err: (text) => void shown.push(text === '\n' || hidden ? text : `${text} (typed for all to see)`),
  }
  stdin.write(typed)
  return { io, shown }
}

it('does not echo a typed password', async () => {
  const { io, shown } = terminal('öpen\x7f sesame\r')
  expect(await secretLine(io, 'Password: ')).toBe('öpe sesame')
  expect(shown).toEqual(['Password: ', '\n'])
  expect(await secretLine(terminal('half\x03').io, 'Password: ')).toBeNull()
})

it('prompts for a password only when a user name is given without one', async () => {
  expect(await withPassword({ user: 'ann' }, terminal('secret\r').io)).toEqual({ user: 'ann:secret' })
  expect(await withPassword({}, terminal('secret\r', { BALSA_USER: 'bob' }).io)).toEqual({ user: 'bob:secret' })
  for (const flags of [{}, { user: 'ann:1' }]) expect(await withPassword(flags, terminal('').io)).toBe(flags)
  const known = { user: 'ann' }
  expect(await withPassword(known, terminal('', { BALSA_PASSWORD: '' }).io)).toBe(known)
})

it('prompts twice for a new password on a terminal, and rejects a mismatch', async () => {
  const { io, shown } = terminal('secret\rsecret\r')
  expect(await newPassword(io, 'ann')).toBe('secret')
  expect(shown).toEqual(['New password for ann: ', '\n', 'Repeat the password: ', '\n'])
  await expect(newPassword(terminal('secret\rsecert\r').io, 'ann')).rejects.toThrow(/the passwords do not match/)
  await expect(newPassword(terminal('secret\r\x03').io, 'ann')).rejects.toThrow(/do not match/)
  await expect(newPassword(terminal('\r\r').io, 'ann')).rejects.toThrow(/no password/)
  const piped: Io = { ...io, stdin: Readable.from(['secret\n']) }
  expect(await newPassword(piped, 'ann')).toBe('secret')
})
