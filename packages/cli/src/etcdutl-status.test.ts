import { expect, it } from 'vitest'
import { etcdutlStatus } from './etcdutl-status.js'

const head = { appliedIndex: 9, revision: 7, timeMs: 0, keys: 3, dataBytes: 1 }

it.each([
  [544, '544 B'],
  [2_100_000, '2.1 MB'],
  [20_512, '21 kB'],
])('prints %i bytes as %s', (fileBytes, size) => {
  expect(etcdutlStatus('simple')({ head, fileBytes, sha256: 'fe01cf57aa' })).toBe(`fe01cf57, 7, 3, ${size}\n`)
})

it('prints the hash as a number in JSON', () => {
  const text = etcdutlStatus('json')({ head, fileBytes: 544, sha256: 'fe01cf57aa' })
  expect(JSON.parse(text)).toEqual({ hash: 0xfe01cf57, revision: 7, totalKey: 3, totalSize: 544 })
})
