// @ts-check
/** Tests that the previous release and this build lock each other out of a data directory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contend, deleteClaims, newDirectory, skip, untilClaimed } from '../process/lock-holder.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

const checkout = releasedBuild().root
for (const [system, imitate] of Object.entries({ Linux: '', macOS: 'darwin short-queue' })) {
  test(`${system}: ${PREVIOUS} and this release exclude each other, also while paused`, { timeout: 120_000, skip }, async (context) => {
    const directory = newDirectory()
    const old = await contend(context, directory, { imitate, checkout })
    assert.equal(old.outcome, 'held')
    old.child.kill('SIGSTOP')
    assert.match((await contend(context, directory, { imitate })).outcome, new RegExp(`^LOCKED .* by process ${old.child.pid} `))
    await old.kill()

    const current = await contend(context, directory, { imitate })
    assert.equal(current.outcome, 'held')
    deleteClaims(directory)
    await untilClaimed(context, directory)
    current.child.kill('SIGSTOP')
    const refused = await contend(context, directory, { imitate, checkout })
    assert.match(refused.outcome, new RegExp(`^LOCKED .* by process ${current.child.pid} `))
    await current.kill()

    assert.equal((await contend(context, directory, { imitate, checkout })).outcome, 'held')
  })
}
