import { expect, it } from 'vitest'
import { networkOf } from './remote.js'

it.each([
  ['192.0.2.7', '192.0.2.7'],
  ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2'],
  ['2001:db8::7', '2001:db8:0:0'],
  ['2001:db8:1:2::', '2001:db8:1:2'],
  ['::1', '0:0:0:0'],
  ['fe80::1:2:3:4', 'fe80:0:0:0'],
  ['unknown', 'unknown'],
])('maps the address %s to the network %s', (address, network) => expect(networkOf(address)).toBe(network))
