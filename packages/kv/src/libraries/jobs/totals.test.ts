import { expect, it, vi } from 'vitest'
import { keyFromString } from '../../../../machine/src/backend/byte-string.js'
import { MemoryBackend } from '../../../../machine/src/backend/memory-backend.js'
import { DrivenMachine, epoch, put } from '../../../../machine/src/machine/driven-machine.test-support.js'
import { jobTotals } from './totals.js'

it('counts jobs without reading them, even while expired keys wait for their deletion', () => {
  const backend = new MemoryBackend()
  const machine = new DrivenMachine({ backend })
  machine.run(epoch(1, { clusterVersion: 3 }), { type: 'clock', term: 1, wallMs: 1_800_000_000_000 })
  for (let n = 0; n < 2000; n++) {
    const key = keyFromString(`cache/${n}`)
    machine.run(put(`_jobs/1/q/job/${n}`), { type: 'put', stamp: null, key, value: key, ttlMs: 1000 })
  }
  machine.nowMs = 5000
  machine.run(put('later'))
  expect(machine.isOverdue()).toBe(true)
  const page = vi.spyOn(backend, 'page')
  expect(jobTotals((query) => machine.query(query), 0)).toEqual({ waiting: 2000, running: 0, dead: 0, oldestMs: 0 })
  expect(page.mock.results.flatMap(({ value }): unknown => value).length).toBeLessThan(10)
})

it('counts the age of a tick that waits behind a hung one', () => {
  const machine = new DrivenMachine()
  const keys = {
    'job/a': '{}',
    'job/b': '{}',
    'working/a': '{}',
    'worker/w': '',
    schedule: '{"lastMs":60000,"nextMs":61000}',
    started: '{"scheduledAtMs":1000,"nextMs":2000}',
  }
  for (const [path, value] of Object.entries(keys)) machine.run(put(`_jobs/1/cron:t/${path}`, value))
  expect(jobTotals((query) => machine.query(query), 60_000)).toEqual({ waiting: 1, running: 1, dead: 0, oldestMs: 58_000 })
})
