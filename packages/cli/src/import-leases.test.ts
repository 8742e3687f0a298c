import { keyLeaseId } from '@balsa/machine/internal'
import { expect, it } from 'vitest'
import { ImportLeases } from './import-leases.js'

it('reuses a shared lease even after importing 100,000 keys that have their own leases', async () => {
  let granted = 0n
  const leases = new ImportLeases({ grantLease: (ttlMs) => Promise.resolve({ id: ++granted, ttlMs }) as never })
  const shared = { lease: '0000000000000007', ttlMs: 60_000 }
  const first = await leases.expiryOf(shared)
  for (let key = 0; key <= 100_000; key++) await leases.expiryOf({ lease: keyLeaseId(key).toString(16), ttlMs: 60_000 })
  expect(await leases.expiryOf(shared)).toEqual(first)
})
