import { chmod, copyFile, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ManualClock } from '@balsa/raft'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { expect, it, vi } from 'vitest'
import { openMemberTls } from './member-tls.js'
import { pem, pemFile } from '../tls.test-support.js'

const files = (name: string) => ({ cert: pemFile(`${name}.pem`), key: pemFile(`${name}.key`), ca: pemFile('ca.pem') })
const config = { clientTlsSetting: null, peerTlsSetting: null, advertiseClient: 'localhost:1', advertisePeer: 'localhost:2' }
const parts = () => ({ clock: new ManualClock(), logger: SILENT_LOGGER, today: () => Date.parse('2026-12-19') })

it('reads the client and peer certificates that are configured', async () => {
  expect(await openMemberTls(config, parts())).toMatchObject({ clientTls: null, peerTls: null })
  const clientTlsSetting = { files: files('server-only'), demandCertificate: false }
  const peerTlsSetting = { files: files('client'), demandCertificate: true }
  const { clientTls, peerTls } = await openMemberTls({ ...config, clientTlsSetting, peerTlsSetting }, parts())
  expect(clientTls).toMatchObject({ demandCertificate: false, source: { current: { cert: pem('server-only.pem') } } })
  expect(peerTls?.current.ca).toBe(pem('ca.pem'))
})

it('refuses a peer certificate that other members would reject', async () => {
  const open = (change: Partial<typeof config>, name: string, today = '2026-12-19') => {
    const setting = { files: files(name), demandCertificate: true }
    return openMemberTls({ ...config, ...change, peerTlsSetting: setting }, { ...parts(), today: () => Date.parse(today) })
  }
  await expect(open({ advertisePeer: '10.0.0.1:1' }, 'server')).rejects.toMatchObject({
    code: 'CONFIG',
    message: expect.stringMatching(
      /^--peer-cert-file .*server\.pem: it is for DNS:localhost, IP Address:127\.0\.0\.1, not for 10\.0\.0\.1$/,
    ),
  })
  await expect(open({}, 'server-only')).rejects.toThrow(/not for TLS clients/)
  await expect(open({}, 'server', '2121-01-01')).rejects.toThrow(/has expired/)
  await expect(open({}, 'none')).rejects.toThrow(/none\.pem cannot be read/)
})

it('reloads a replaced certificate, and keeps the previous one if the new one is for another host', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'balsa-tls-'))
  try {
    const names = { cert: join(folder, 'cert'), key: join(folder, 'key'), ca: null }
    const use = async (name: string): Promise<void> => {
      await copyFile(pemFile(`${name}.key`), names.key)
      await copyFile(pemFile(`${name}.pem`), names.cert)
    }
    await use('server')
    await chmod(names.key, 0o644)
    const lines: string[] = []
    const tell = (fields: object, line: string): number => lines.push('error' in fields ? `${line}: ${fields.error}` : line)
    const logger = { ...SILENT_LOGGER, info: tell, warn: tell }
    const given = { ...parts(), logger }
    const tls = await openMemberTls({ ...config, clientTlsSetting: { files: names, demandCertificate: false } }, given)
    expect(lines).toEqual(process.platform === 'win32' ? [] : ['every user of this machine can read this key: chmod 600'])
    for (const [name, line] of [
      ['client', /^reloaded the TLS files/],
      ['elsewhere', /keeping the previous ones: --cert-file .*: it is for DNS:elsewhere\.example, not for localhost/],
    ] as const) {
      await use(name)
      given.clock.advance(10_000)
      await vi.waitFor(() => expect(lines.at(-1)).toMatch(line))
    }
    expect(tls.clientTls?.source.current.cert).toBe(pem('client.pem'))
    tls.close()
    expect(given.clock.pending).toBe(0)
  } finally {
    await rm(folder, { recursive: true })
  }
})

it('warns once when a certificate is about to expire, and once when it has expired', async () => {
  const lines: string[] = []
  let day = '2026-12-19'
  const given = { ...parts(), logger: { ...SILENT_LOGGER, warn: (_fields: object, line: string) => lines.push(line) } }
  const today = () => Date.parse(day)
  const tls = await openMemberTls(
    { ...config, clientTlsSetting: { files: files('server'), demandCertificate: false } },
    { ...given, today },
  )
  lines.length = 0
  const soon = expect.stringMatching(/^renew the certificate.*: it expires on/)
  const ended = expect.stringMatching(/^renew the certificate.*: it has expired on/)
  for (const [then, reported] of [
    ['2115-01-01', [soon]],
    ['2121-01-01', [soon, ended]],
  ] as const) {
    day = then
    given.clock.advance(10_000)
    await vi.waitFor(() => expect(lines).toEqual(reported))
  }
  tls.close()
})
