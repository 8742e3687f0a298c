// @ts-check
/** Tests that a store keeps writing while the application occupies every thread of Node's thread pool. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { appDirectory } from './apps.mjs'
import { PROGRAMS } from './entry-programs.mjs'

const OPTIONS = { timeout: 120_000, skip: process.platform === 'win32' && 'needs a FIFO' }

for (const [name, program] of Object.entries(PROGRAMS)) {
  test(`${name} writes across log segments while the pool is blocked`, OPTIONS, async (context) => {
    const { directory, members, write, start } = await appDirectory(context)
    execFileSync('mkfifo', [join(directory, 'fifo')])
    write(
      'app.js',
      `import * as fs from 'node:fs'
      import * as balsa from 'balsa'
      const [dataDir, place] = ['data', { id: 'a', insecure: true, members: { a: '${members.a}' } }]
      ${program}
      // Opening a FIFO blocks until its other end is opened.
      const blocked = Array.from({ length: 4 }, () => fs.promises.open('fifo'))
      let isPoolFree = false
      fs.stat('.', () => (isPoolFree = true))
      try {
        for (let round = 0; round < 80; round++) await write(String(round).padEnd(500_000, 'x'))
        console.log('written', isPoolFree)
      } finally {
        fs.openSync('fifo', 'w')
      }
      for (const handle of await Promise.all(blocked)) await handle.close()
      await close()`,
    )
    const app = start(['app.js'], { UV_THREADPOOL_SIZE: '4', UV_USE_IO_URING: '0' })
    assert.deepEqual([await app.exited, app.output()], [0, 'written false\n'])
  })
}
