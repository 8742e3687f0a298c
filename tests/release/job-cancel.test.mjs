/** This release's `cancel` needs no help from workers: those of the previous release go on after it was interrupted. */
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { connect } from 'balsa'
import { survivesInterruptedCancel } from '../support/interrupted-cancel.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

test(`a worker and a server of ${PREVIOUS} go on after an interrupted cancel`, async (t) => {
  const build = releasedBuild()
  const { endpoints } = await startCluster(t, { size: 1, program: build.balsad })
  const earlier = await import(pathToFileURL(build.index).href)
  const [caller, worker] = await Promise.all([connect({ endpoints }), earlier.connect({ endpoints })])
  try {
    await survivesInterruptedCancel(caller, worker)
  } finally {
    await Promise.all([caller.close(), worker.close()])
  }
})
