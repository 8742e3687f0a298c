import type { BalsaError } from '@balsa/raft'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { MAX_PASSWORD_BYTES, Passwords } from './passwords.js'

let passwords: Passwords
let users = 0
/** Checks a password under a new user name each time. */
const isRight = (password: string, hash: Uint8Array | null, from?: string, signal?: AbortSignal): Promise<boolean> =>
  passwords.isRight({ user: `user ${++users}`, password }, hash, from, signal)

beforeEach(() => {
  passwords = new Passwords()
})

afterEach(() => passwords.close())

describe('passwords', () => {
  it('matches a password only with its own hash, which is salted', async () => {
    const [one, two] = await Promise.all([passwords.hash('pass'), passwords.hash('pass')])
    expect(one).not.toEqual(two)
    expect(Buffer.from(one).includes('pass')).toBe(false)
    expect(await Promise.all(['pass', 'Pass', '', 'pass '].map((text) => isRight(text, one)))).toEqual([true, false, false, false])
  })

  it('never matches a password with a missing, empty or malformed hash', async () => {
    expect(await isRight('', null)).toBe(false)
    expect(await isRight('', new Uint8Array(0))).toBe(false)
    expect(await isRight('x', new Uint8Array(50))).toBe(false)
  })

  it('refuses a password above the length limit, and logins above the queue limit', async () => {
    await expect(passwords.hash('x'.repeat(MAX_PASSWORD_BYTES + 1))).rejects.toMatchObject({ code: 'TOO_LARGE' })
    const all = Promise.allSettled(Array.from({ length: 66 }, () => isRight('x', null)))
    await passwords.close()
    const codes = (await all).map((one) => (one.status === 'rejected' ? (one.reason as BalsaError).code : 'checked'))
    expect(codes.filter((code) => code === 'OVERLOADED')).toHaveLength(2)
  })

  it('does not let a flood of logins from one network lock out other clients', async () => {
    const flood = Array.from({ length: 200 }, (_, at) => isRight('x', null, `2001:db8::${at.toString(16)}`))
    const refused = Promise.allSettled(flood).then((all) => all.filter(({ status }) => status === 'rejected').length)
    const hash = await passwords.hash('pass', '192.0.2.1')
    expect(await isRight('pass', hash, '192.0.2.1')).toBe(true)
    await passwords.close()
    expect(await refused).toBeGreaterThan(190)
  })

  it('skips the password checks of clients that have disconnected', async () => {
    const clients = Array.from({ length: 60 }, () => new AbortController())
    const all = Promise.allSettled(clients.map(({ signal }) => isRight('x', null, '', signal)))
    for (const client of clients) client.abort()
    const codes = (await all).map((one) => (one.status === 'rejected' ? (one.reason as BalsaError).code : 'checked'))
    expect(codes).toEqual(['checked', ...Array.from({ length: 59 }, () => 'ABORTED')])
    await expect(isRight('x', null, '', clients[0]?.signal)).rejects.toMatchObject({ code: 'ABORTED' })
  })

  it('hashes once for concurrent logins with the same name and password, whether or not the user exists', async () => {
    const hash = await passwords.hash('pass')
    for (const known of [hash, null]) {
      const order: string[] = []
      const login = async (user: string, password: string): Promise<void> => {
        const right = await passwords.isRight({ user, password }, user === 'ann' ? known : null)
        order.push(`${user} ${password} ${right}`)
      }
      await Promise.all([login('bob', 'pass'), login('ann', 'pass'), login('cid', 'pass'), login('ann', 'slip'), login('ann', 'pass')])
      const right = known !== null
      expect(order).toEqual(['bob pass false', `ann pass ${right}`, `ann pass ${right}`, 'cid pass false', 'ann slip false'])
    }
  })

  it('rejects pending and new hash requests with STOPPED after close', async () => {
    const waiting = passwords.hash('x')
    await Promise.all([expect(waiting).rejects.toMatchObject({ code: 'STOPPED' }), passwords.close()])
    await expect(passwords.hash('x')).rejects.toMatchObject({ code: 'STOPPED' })
  })
})
