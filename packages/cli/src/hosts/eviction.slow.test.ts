import { connect } from 'node:net'
import { parseAddress } from '@balsa/host/internal'
import { expect, it, onTestFinished, vi } from 'vitest'
import { DEFAULT_LIMITS } from '../../../host/src/net/peer-context.js'
import { localHosts } from './local-hosts.test-support.js'

it("keeps an operator's connection when idle connections fill the port", async () => {
  const { root, addresses, on, balsactl, faults } = await localHosts(['a'])
  await on('a').create('acme')
  faults.beforeSnapshot = async () => {
    delete faults.beforeSnapshot
    const at = parseAddress(addresses['a'] ?? '')
    const idle = Array.from({ length: DEFAULT_LIMITS.maxConnectionsPerAddress + 1 }, () => connect(at).on('error', vi.fn()).resume())
    onTestFinished(() => {
      for (const socket of idle) socket.destroy()
    })
    await vi.waitUntil(() => idle.some(({ closed }) => closed), 30_000)
  }
  expect(await balsactl('group', 'backup', root)).toMatchObject({ code: 0 })
})
