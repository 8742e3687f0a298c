import { expect, it } from 'vitest'
import { parseConfig } from './config.js'

const member = (name: string, urls: string, cluster: string, isRestart = false) =>
  parseConfig([`--name=${name}`, `--initial-advertise-peer-urls=${urls}`, `--initial-cluster=${cluster}`], {}, () => isRestart)

it("derives the same cluster ID whatever the order of a member's peer URLs", () => {
  const a = member('a', '10.0.1.1:1,10.0.0.1:1', 'a=10.0.1.1:1,a=10.0.0.1:1,b=10.0.0.2:1')
  const b = member('b', '10.0.0.2:1', 'b=10.0.0.2:1,a=10.0.0.1:1,a=10.0.1.1:1')
  expect([a.clusterId, a.advertisePeer]).toEqual([b.clusterId, '10.0.0.1:1'])
  expect(b.peerAddresses?.get(a.memberId)).toEqual(['10.0.0.1:1', '10.0.1.1:1'])
})

it('restarts with an outdated --initial-cluster, but does not bootstrap with one', () => {
  expect(() => member('a', '10.0.0.9:1', 'a=10.0.0.1:1')).toThrow('says a=10.0.0.1:1')
  expect(member('a', '10.0.0.9:1', 'a=10.0.0.1:1', true).advertisePeer).toBe('10.0.0.9:1')
})

it('allows peer port 0 in a cluster of one only', () => {
  const flag = '--listen-peer-urls=http://localhost:0'
  expect(parseConfig([flag], {}).listenPeer.port).toBe(0)
  expect(() => parseConfig([flag, '--initial-cluster=default=localhost:2380,b=localhost:2480'], {})).toThrow('needs a fixed port')
})
