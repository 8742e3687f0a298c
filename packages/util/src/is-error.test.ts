import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { BalsaError } from './errors.js'

it('instanceof BalsaError recognizes errors from another realm, but not plain objects', () => {
  const fields = { name: 'BalsaError', outcome: 'unknown' }
  const foreign = Object.assign(runInNewContext('new Error("text")'), fields)
  expect([foreign, fields, new Error('text'), null].map((value) => value instanceof BalsaError)).toEqual([true, false, false, false])
})
