import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { readRevokedSerials } from './revocation-list.js'
import { TlsFiles } from './tls-files.js'
import { pem } from './tls.test-support.js'

const directory = mkdtempSync(join(tmpdir(), 'balsa-crl-'))
afterAll(() => rmSync(directory, { recursive: true }))

function write(name: string, content: string | Buffer) {
  writeFileSync(join(directory, name), content)
  return join(directory, name)
}

const sequence = (hex: string) => `3083${(hex.length / 2).toString(16).padStart(6, '0')}${hex}`
const DATE = `170d${Buffer.from('260101000000Z').toString('hex')}`

function listOf(count: number, first = 0x10_0000) {
  const entries = Array.from({ length: count }, (_, at) => sequence(`0203${(first + at).toString(16)}${DATE}`)).join('')
  return Buffer.from(sequence(`${sequence(`02010130003000${DATE}${entries && sequence(entries)}`)}3000030100`), 'hex')
}

const asPem = (der: Buffer) => `-----BEGIN X509 CRL-----\r\n${der.toString('base64').replace(/.{64}/g, '$&\r\n  ')}\n-----END X509 CRL-----`

it('reads long, empty and concatenated revocation lists', async () => {
  const lists = [listOf(20_000), listOf(0), listOf(1, 0x7a_bcde)]
  for (const content of [Buffer.concat([...lists, Buffer.from('\n')]), lists.map(asPem).join('')]) {
    const serials = await readRevokedSerials(write('crl', content))
    expect([serials.size, serials.has('104E1F'), serials.has('7ABCDE')]).toEqual([20_001, true, true])
  }
})

it('refuses a partly written file or a certificate instead of reading a shorter list', async () => {
  const certificate = new X509Certificate(pem('ca.pem')).raw
  for (const content of ['', listOf(9).subarray(0, 99), asPem(listOf(9)).slice(0, 200), asPem(Buffer.of()), certificate])
    await expect(readRevokedSerials(write('crl', content))).rejects.toThrow('is not a certificate revocation list')
})

it('reloads the revocation list and the certificate independently', async () => {
  const names = { cert: write('cert', pem('server.pem')), key: write('key', pem('server.key')), ca: null, crl: write('crl', listOf(1)) }
  const files = await TlsFiles.read(names)
  const seen: unknown[] = []
  files.onChange(() => seen.push(files.current.revokedSerials?.size, files.current.cert))
  write('crl', listOf(5000))
  write('cert', pem('client.pem'))
  await expect(files.refresh()).rejects.toThrow('key values mismatch')
  rmSync(names.crl)
  write('key', pem('client.key'))
  await expect(files.refresh()).rejects.toThrow('crl cannot be read')
  expect(seen).toEqual([5000, pem('server.pem'), 5000, pem('client.pem')])
})
