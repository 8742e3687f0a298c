import { expect, it } from 'vitest'
import { sameAddress } from './same-address.js'

it.each([
  ['[::1]:2380', '[0:0:0:0:0:0:0:1]:2380', true],
  ['[FD00::00A]:1', '[fd00::a]:01', true],
  ['[::ffff:7f00:1]:1', '127.0.0.1:1', true],
  ['Node-1:1', 'node-1:1', true],
  ['[::1]:1', '[::1]:10', false],
  ['[fe80::1%eth0]:1', '[fe80::1%eth1]:1', false],
  ['', 'a:1', false],
])('sameAddress(%s, %s) is %s', (a, b, expected) => expect(sameAddress(a, b)).toBe(expected))
