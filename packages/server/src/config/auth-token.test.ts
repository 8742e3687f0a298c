import { expect, it } from 'vitest'
import { readAuthToken } from './auth-token.js'
import { readSettings } from './read-settings.js'

const read = (flag: string) => readAuthToken(readSettings([flag], {}))

it('reads the token lifetime for simple tokens and for JWTs', () => {
  expect(read('--auth-token=simple')).toEqual({})
  expect(read('--auth-token-ttl=2')).toEqual({ tokenTtlMs: 2000 })
  expect(read('--auth-token-ttl=5m')).toEqual({ tokenTtlMs: 300_000 })
  expect(read('--auth-token=jwt,priv-key=k,sign-method=RS512,ttl=10m')).toEqual({
    tokenTtlMs: 600_000,
    jwt: { algorithm: 'RS512', privateKeyFile: 'k', publicKeyFile: null },
  })
})

it.each(['oauth', 'jwt,sign-method=none,priv-key=k', 'jwt,sign-method=HS256,pub-key=k', 'jwt,sign-method=RS256,priv-key=k,ttl=soon'])(
  'refuses %s',
  (text) => expect(() => read(`--auth-token=${text}`)).toThrow('--auth-token'),
)
