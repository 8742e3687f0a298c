// @ts-check
/** Tests that each earlier release and this build lock each other out of a data directory. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { contend, newDirectory, skip } from '../process/lock-holder.mjs'
import { RELEASES, releasedBuild } from './released-build.mjs'

for (const release of RELEASES) {
  const checkout = releasedBuild(release).root
  for (const [system, imitate] of Object.entries({ Linux: '', macOS: 'darwin short-queue' })) {
    test(`${system}: ${release} and this release exclude each other, also while paused`, { timeout: 120_000, skip }, async (context) => {
      const directory = newDirectory()
      const old = await contend(context, directory, { imitate, checkout })
      assert.equal(old.outcome, 'held')
      old.child.kill('SIGSTOP')
      assert.match((await contend(context, directory, { imitate })).outcome, new RegExp(`^LOCKED .* by process ${old.child.pid} `))
      await old.kill()

      const current = await contend(context, directory, { imitate })
      assert.equal(current.outcome, 'held')
      current.child.kill('SIGSTOP')
      const refused = await contend(context, directory, { imitate, checkout })
      assert.match(refused.outcome, new RegExp(`^LOCKED .* by process ${current.child.pid} `))
      await current.kill()

      while (readdirSync(directory).length > 0) await sleep(5, null, { signal: context.signal })
      assert.equal((await contend(context, directory, { imitate, checkout })).outcome, 'held')
    })
  }
}
