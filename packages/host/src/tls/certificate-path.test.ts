import { X509Certificate } from 'node:crypto'
import { expect, it } from 'vitest'
import { findPath } from './certificate-path.js'
import { pem } from './tls.test-support.js'

it('finds a path only while the issuer is valid', () => {
  const [leaf, ca] = [new X509Certificate(pem('client.pem')), new X509Certificate(pem('ca.pem'))]
  const [startMs, endMs] = [Date.parse(ca.validFrom), Date.parse(ca.validTo)]
  const pathAt = (nowMs: number) => findPath(leaf, { trusted: [ca], sent: [], nowMs, allows: () => true })?.map(({ subject }) => subject)
  const path = [leaf.subject, ca.subject]
  expect([startMs - 1, startMs, endMs, endMs + 1].map(pathAt)).toEqual([undefined, path, path, undefined])
})
