import { expect, it } from 'vitest'
import { pemFile } from '../tls.test-support.js'
import { type JwtSetting, openJwtTokens } from './jwt-tokens.js'

const claim = { user: 'ann', passwordRevision: 3, endsMs: 5000, isJwt: true }
const open = (algorithm: JwtSetting['algorithm'], key: string | null, publicKey: string | null = null) =>
  openJwtTokens({ algorithm, privateKeyFile: key && pemFile(key), publicKeyFile: publicKey && pemFile(publicKey) })

it("signs JWTs with etcd's claims, and accepts only those with the configured key and algorithm", async () => {
  const [signer, verifier] = [await open('ES256', 'server.key'), await open('ES256', null, 'server.pem')]
  const token = signer.sign(claim) ?? ''
  expect(JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString())).toEqual({ username: 'ann', revision: 3, exp: 5 })
  expect(verifier.read(token)).toEqual(claim)
  const others = [
    (await open('ES256', 'client.key')).sign(claim),
    (await open('HS256', 'README.md')).sign(claim),
    signer.sign({ ...claim, user: '' }),
    token.replace(/[^.]+$/, ''),
  ]
  expect(others.map((other) => verifier.read(other ?? token))).toEqual([null, null, null, null])
})

it('refuses a key pair that does not match, or a key of the wrong algorithm', async () => {
  await expect(open('ES256', 'server.key', 'client.pem')).rejects.toThrow('pub-key does not belong to priv-key')
  await expect(open('RS256', 'server.key')).rejects.toMatchObject({ code: 'CONFIG' })
})
