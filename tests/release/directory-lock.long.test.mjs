// @ts-check
/** Tests that each earlier release and this build lock each other out of a data directory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contend, deleteClaims, newDirectory, skip, untilClaimed } from '../process/lock-holder.mjs'
import { isBefore, releasedBuild, UPGRADED_RELEASES } from './released-build.mjs'

for (const release of UPGRADED_RELEASES) {
  const checkout = releasedBuild(release).root
  for (const [system, imitate] of Object.entries({ Linux: '', macOS: 'darwin short-queue' })) {
    test(`${system}: ${release} and this release exclude each other, also while paused`, { timeout: 120_000, skip }, async (context) => {
      const directory = newDirectory()
      const old = await contend(context, directory, { imitate, checkout })
      assert.equal(old.outcome, 'held')
      old.child.kill('SIGSTOP')
      const owner = isBefore(release, '0.5.0') ? 'a process .* or of a release before 0.5.0' : `process ${old.child.pid}`
      assert.match((await contend(context, directory, { imitate })).outcome, new RegExp(`^LOCKED .* by ${owner} `))
      await old.kill()

      const current = await contend(context, directory, { imitate })
      assert.equal(current.outcome, 'held')
      deleteClaims(directory)
      await untilClaimed(context, directory)
      current.child.kill('SIGSTOP')
      const refused = await contend(context, directory, { imitate, checkout })
      assert.match(refused.outcome, new RegExp(`^LOCKED .* by process ${current.child.pid} `))
      await current.kill()

      // On macOS, releases before 0.4.0 take the file of a killed owner for a live one (docs/upgrading.md).
      if (system === 'macOS' && isBefore(release, '0.4.0')) deleteClaims(directory)
      assert.equal((await contend(context, directory, { imitate, checkout })).outcome, 'held')
    })
  }
}

test('this release stays out of a directory whose lock file was deleted under 0.4.0', { timeout: 120_000, skip }, async (context) => {
  const directory = newDirectory()
  await contend(context, directory, { checkout: releasedBuild('0.4.0').root })
  deleteClaims(directory)
  assert.match((await contend(context, directory)).outcome, /^LOCKED .*flock/)
})
