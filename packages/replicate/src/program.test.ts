import { expect, it } from 'vitest'
import { readProgram } from './program.js'

it.each([
  [{ initial: 0 }, /initial must be a plain object/],
  [{ initial: { pattern: /x/ } }, /initial: cannot serialize an instance of RegExp/],
  [{ initial: [new Uint8Array(1024 * 1024)] }, /maxCommandBytes is 1048576/],
  [{ migrations: [] as never }, /migrations must be an object/],
  [{ migrations: { load: async () => 1 } }, /migrations.load must be a synchronous/],
  [{ migrations: { load: { run: () => 1, compatibel: true } } }, /migrations.load must be a function, or/],
  [{ migrations: { load: { compatible: true } as never } }, /migrations.load.run must be a synchronous/],
  [{ maxClusterVersion: 5 }, /Remove it first/],
  [{ maxClusterVersion: 7 }, /Remove it first/],
  [{ version: NaN }, /version must be/],
  [{ migrations: new Map([[1 as never, () => 1]]) }, /must be a string/],
  [{ commands: {} }, /commands is missing or empty/],
  [{ commands: { load: async () => 1 } }, /commands.load must be a synchronous function/],
])('readProgram refuses an invalid definition (%#)', (wrong, message) => {
  expect(() => readProgram({ initial: {}, commands: { get: () => 1 }, ...wrong })).toThrow(message)
})
