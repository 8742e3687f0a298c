import { expect, it } from 'vitest'
import { parseConfig } from './config.js'

const read = (json: string) => parseConfig(['--enable-log-rotation', `--log-rotation-config-json=${json}`], {}).logRotation

it("reads etcd's log rotation keys and applies its defaults", () => {
  expect(read('{"MaxSize":1,"maxage":1,"compress":true}')).toEqual({
    maxBytes: 2 ** 20,
    maxAgeMs: 86_400_000,
    maxBackups: Infinity,
    localTime: false,
    compress: true,
  })
  expect(read('')?.maxBytes).toBe(100 * 2 ** 20)
})

it.each(['{', '[]', '{"maxsize":"1"}', '{"maxage":-1}'])('refuses %s', (json) => {
  expect(() => read(json)).toThrow('--log-rotation-config-json must be')
})
