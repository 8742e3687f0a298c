import { expect, it } from 'vitest'
import { readProgram } from './program.js'

it.each([
  [{ initial: 0 }, /initial must be a plain object/],
  [{ initial: { pattern: /x/ } }, /initial: cannot serialize an instance of RegExp/],
  [{ initial: [new Uint8Array(1024 * 1024)] }, /maxCommandBytes is 1048576/],
  [{ migrations: [] as never }, /migrations must be an object/],
  [{ migrations: { load: async () => 1 } }, /migrations.load must be a synchronous/],
  [{ commands: {} }, /commands is missing or empty/],
  [{ commands: { load: async () => 1 } }, /commands.load must be a synchronous function/],
])('readProgram refuses an invalid definition (%#)', (wrong, message) => {
  expect(() => readProgram({ initial: {}, commands: { get: () => 1 }, ...wrong })).toThrow(message)
})
