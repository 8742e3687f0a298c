/** Unusual file systems, and what reaches a backup, at every entry point. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { NodeFileSystem } from '@balsa/host'
import { BalsaError } from '@balsa/raft'
import { connect } from 'balsa'
import { expect, it, onTestFinished, vi } from 'vitest'
import { run as balsactl } from '../../packages/cli/src/cli.test-support.js'
import { ENTRY_POINTS, type EntryPoint, nodeSite } from './sites.js'

it.each(Object.keys(ENTRY_POINTS) as EntryPoint[])("%s writes when only root's reserved blocks are free", async (entryPoint) => {
  const full = { ...fs.statfsSync('.'), bavail: 0 }
  const spy = vi.spyOn(fs, 'statfsSync').mockReturnValue(full)
  syncBuiltinESMExports()
  onTestFinished(() => {
    spy.mockRestore()
    syncBuiltinESMExports()
  })
  const site = await nodeSite(entryPoint)
  const node = await site.start('m1', { alone: true })
  for (const sum of [1, 2, 3]) expect(await node.add()).toBe(sum)
  expect(await node.metrics?.()).toMatch(/^balsa_disk_free_bytes 0$/m)
  expect(site.log()).not.toContain('the disk is full')
})

it.each(Object.keys(ENTRY_POINTS) as EntryPoint[])('%s opens after a power loss without room for a log segment', async (entryPoint) => {
  const open = Reflect.get(NodeFileSystem.prototype, 'open')
  const site = await nodeSite(entryPoint)
  let beforeWrite = (_path: string, _position: number): void => undefined
  let beforeSync = (): void => undefined
  const spy = vi.spyOn(NodeFileSystem.prototype, 'open').mockImplementation(async function (this: NodeFileSystem, path, mode) {
    const handle = await open.call(this, path, mode)
    const [write, datasync] = [handle.write.bind(handle), handle.datasync.bind(handle)]
    handle.write = (position, data) => (beforeWrite(path, position), write(position, data))
    if (/(?:wal-|spare-[1-9])[^/]*$/.test(path)) handle.datasync = () => (beforeSync(), datasync())
    return handle
  })
  onTestFinished(() => spy.mockRestore())
  const first = await site.start('m1', { alone: true })
  await first.add()
  await first.close()
  const node = await site.start('m1', { alone: true })
  // A power loss keeps the last batch, but not the marker that the log writes after its sync.
  let log = { path: '', bytes: Buffer.alloc(0) }
  beforeSync = () => {
    const path = site.path('m1', fs.readdirSync(site.path('m1')).findLast((name) => name.startsWith('wal-')) ?? '')
    log = { path, bytes: fs.readFileSync(path) }
  }
  await node.add()
  await node.close()
  fs.writeFileSync(log.path, log.bytes)
  let refusals = 0
  beforeWrite = (path, position) => {
    if (position >= 2 * 1024 * 1024 && ++refusals > 0) throw new BalsaError('DISK_FULL', `write ${path}: no space left (ENOSPC)`)
  }
  expect(await (await site.start('m1', { alone: true })).add()).toBe(3)
  expect(refusals).toBeGreaterThan(0)
})

it.each(['balsad', 'openStore', 'replicate'] as const)('%s backs up to a share that cannot sync a directory', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const node = await site.start('m1', { alone: true })
  await node.add()
  let code = 'EINVAL'
  const sync = Reflect.get(NodeFileSystem.prototype, 'syncDirectory')
  const spy = vi.spyOn(NodeFileSystem.prototype, 'syncDirectory').mockImplementation(function (this: NodeFileSystem, directory) {
    return directory === site.path() ? Promise.reject(new BalsaError('IO_ERROR', code, { cause: { code } })) : sync.call(this, directory)
  })
  onTestFinished(() => spy.mockRestore())
  await node.backup?.(site.path('first'))
  expect(fs.statSync(site.path('first')).size).toBeGreaterThan(0)
  code = 'EIO'
  await expect(node.backup?.(site.path('second'))).rejects.toThrow('EIO')
})

it.each(['balsad', 'openStore'] as const)('%s leaves a deleted and compacted secret out of the next backup', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const node = await site.start('m1', { alone: true })
  await node.add()
  const backupHasSecret = async (name: string) => {
    await node.backup?.(site.path(name))
    return fs.readFileSync(site.path(name)).includes('the secret')
  }
  await using store = await connect({ endpoints: [site.firstEndpoint], deadlineMs: 60_000 })
  await store.put('key', 'the secret')
  const { revision } = await store.delete('key')
  expect(await backupHasSecret('before')).toBe(true)
  await store.compact(revision)
  expect(await balsactl(['--endpoints', site.firstEndpoint, '--timeout=60s', 'endpoint', 'defrag'])).toMatchObject({ code: 0 })
  expect(await backupHasSecret('after')).toBe(false)
})
