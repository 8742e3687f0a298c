import { NodeFileSystem } from '@balsa/host'
import { BalsaError } from '@balsa/raft'
import { expect, it, onTestFinished, vi } from 'vitest'
import { syncName } from './sync-name.js'

it('accepts a share that cannot sync directories, but not a failed sync', async () => {
  const spy = vi.spyOn(NodeFileSystem.prototype, 'syncDirectory')
  onTestFinished(() => spy.mockRestore())
  for (const code of ['EINVAL', 'EIO']) spy.mockRejectedValueOnce(new BalsaError('IO_ERROR', code, { cause: { code } }))
  await syncName('/share/backup')
  await expect(syncName('/share/backup')).rejects.toThrow('EIO')
})
