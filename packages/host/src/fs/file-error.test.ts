import { runInNewContext } from 'node:vm'
import { codeOf } from '@balsa/util/internal'
import { expect, it } from 'vitest'
import { fileError } from './node-file-system.js'

const foreign = (code: string | number): unknown => runInNewContext('Object.assign(new Error("foreign"), { code })', { code })

it.each([null, undefined, 'ENOENT', new Error('plain')])('%o has no code', (thrown) => expect(codeOf(thrown)).toBeUndefined())

it('reads the code of an error from another VM context', () => {
  expect(fileError('write', 'file', foreign('ENOSPC')).code).toBe('DISK_FULL')
  expect(codeOf(foreign(28))).toBe(28)
})

it.each(['datasync', 'sync directory'])('ENOSPC from %s becomes IO_ERROR, because callers would retry DISK_FULL', (operation) => {
  expect(fileError(operation, 'file', { code: 'ENOSPC' })).toMatchObject({ code: 'IO_ERROR', message: `${operation} file: ENOSPC` })
})
