import { execFileSync } from 'node:child_process'
import { closeSync, constants, openSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { Worker } from 'node:worker_threads'
import { fileSystemConformance } from '@balsa/raft/conformance'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { newDirectory } from '../storage/disk-backend.test-support.js'
import { FileThreads, poolThreadsBesideLookups } from './file-threads.js'
import { fileSystemOn } from './node-file-system.js'

/** Creates a file and syncs it, which starts a thread. */
async function syncedFile({ calls }: FileThreads, directory: string) {
  const handle = await fileSystemOn({ calls }).open(join(directory, 'file'), 'create')
  handle.write(0, Buffer.from('abc'))
  await handle.datasync()
  return handle
}

function watchWorkers(): Worker[] {
  const workers: Worker[] = []
  const add = (worker: Worker): void => void workers.push(worker)
  process.on('worker', add)
  onTestFinished(() => void process.off('worker', add))
  return workers
}

describe.each([0, 2])('NodeFileSystem on its own threads and %i of the pool conforms to FileSystem', (poolThreads) => {
  const threads = new FileThreads({ poolThreads })
  const release = threads.hold()
  afterAll(release)
  const fixture = async () => {
    await (await syncedFile(threads, await newDirectory())).close()
    return { fileSystem: fileSystemOn({ calls: threads.calls }), directory: await newDirectory(), dispose: async () => undefined }
  }
  for (const { name, run } of fileSystemConformance(fixture))
    it(name, ({ skip }) => {
      skip(process.platform === 'win32' && name.startsWith('an open file can be used'), 'Windows refuses to replace an open file')
      return run()
    })
})

it('starts no thread unless a data directory is open, and stops its threads when the last one closes', async () => {
  const [threads, workers] = [new FileThreads(), watchWorkers()]
  await (await syncedFile(threads, await newDirectory())).close()
  expect(workers).toEqual([])
  const [first, second] = [threads.hold(), threads.hold()]
  await (await syncedFile(threads, await newDirectory())).close()
  await first().then(first)
  expect(workers[0]?.threadId).toBeGreaterThan(0)
  await second()
  expect(new Set(workers.map(({ threadId }) => threadId))).toEqual(new Set([-1]))
})

it('keeps files open when the file threads stop', async () => {
  const threads = new FileThreads()
  const release = threads.hold()
  await (await syncedFile(threads, await newDirectory())).close()
  const handle = await syncedFile(threads, await newDirectory())
  await release()
  expect(await handle.size()).toBe(3)
  await handle.close()
})

it('closes a file only after its queued calls, so that they cannot hit a reused descriptor', async () => {
  const [threads, directory] = [new FileThreads(), await newDirectory()]
  onTestFinished(threads.hold())
  const handle = await fileSystemOn({ calls: threads.calls }).open(join(directory, 'file'), 'create')
  handle.write(0, Buffer.from('abc'))
  // All three calls are queued, because the fsync has to start the first thread.
  const calls = Promise.allSettled([
    handle.datasync(),
    handle.read(0, 1).then((bytes) => Buffer.from(bytes).toString()),
    handle.truncate(2),
  ])
  await handle.close()
  const other = openSync(join(directory, 'other'), 'w+')
  onTestFinished(() => closeSync(other))
  writeSync(other, 'xyz')
  expect(await calls).toEqual([undefined, 'a', undefined].map((value) => ({ status: 'fulfilled', value })))
  expect(['file', 'other'].map((name) => readFileSync(join(directory, name), 'utf8'))).toEqual(['ab', 'xyz'])
})

it('reports a failed fsync with its code', async () => {
  const threads = new FileThreads()
  onTestFinished(threads.hold())
  await expect(threads.calls.fdatasync(2 ** 30)).rejects.toMatchObject({ code: 'EBADF' })
})

it("uses Node's pool if no thread can start", async () => {
  const [threads, directory] = [new FileThreads({ source: 'throw new Error()' }), await newDirectory()]
  onTestFinished(threads.hold())
  await (await syncedFile(threads, directory)).close()
  expect(readFileSync(join(directory, 'file'), 'utf8')).toBe('abc')
})

it('rejects an fsync whose thread exits, instead of retrying it', async () => {
  const threads = new FileThreads({
    source: `const { parentPort, workerData } = require('node:worker_threads'); parentPort.postMessage(null); Atomics.wait(workerData, 0, 0)`,
  })
  onTestFinished(threads.hold())
  const descriptor = await threads.calls.open(join(await newDirectory(), 'file'), constants.O_CREAT | constants.O_RDWR, 0o600)
  await expect(threads.calls.fdatasync(descriptor)).rejects.toMatchObject({ code: 'ECANCELED' })
  closeSync(descriptor)
})

it('counts only on the threads of the pool that DNS lookups cannot occupy', () => {
  const counts = Object.fromEntries(['1', '2', '5', '16', 'many'].map((size) => [size, poolThreadsBesideLookups(size)]))
  expect(counts).toEqual({ 1: 0, 2: 1, 5: 2, 16: 8, many: 0 })
  expect(poolThreadsBesideLookups(undefined)).toBe(2)
})

it('starts a thread only when its share of the pool is busy', async ({ skip }) => {
  skip(process.platform === 'win32', 'Windows has no FIFOs')
  const [threads, directory, workers] = [new FileThreads({ poolThreads: 1 }), await newDirectory(), watchWorkers()]
  onTestFinished(threads.hold())
  const handle = await syncedFile(threads, directory)
  expect(workers).toEqual([])
  execFileSync('mkfifo', [join(directory, 'fifo')])
  const fifo = openSync(join(directory, 'fifo'), 'r+')
  onTestFinished(() => closeSync(fifo))
  const hung = threads.calls.read(fifo, new Uint8Array(1), -1)
  await handle.datasync()
  expect(workers).toHaveLength(1)
  writeSync(fifo, 'x')
  expect(await hung).toBe(1)
  await handle.close()
})
