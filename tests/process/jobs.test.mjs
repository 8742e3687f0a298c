import { test } from 'node:test'
import { survivesFaults } from './job-faults.mjs'

test('three instances with embedded stores neither skip nor repeat a tick or job through kills, freezes and a deploy', async (t) => {
  const ticks = await survivesFaults(t, (id, members) => ({ dataDir: `data-${id}`, id, members }))
  t.diagnostic(`${ticks} ticks`)
})
