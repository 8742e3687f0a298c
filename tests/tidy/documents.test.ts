/** Generated documents are current. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ERROR_FAMILIES } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { documentPath, readCodes, renderErrors, sourcePath } from '../../scripts/docs-errors.ts'
import { repositoryRoot } from './source.js'

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')

describe(documentPath, () => {
  it('the error page matches what `npm run docs:errors` writes', () => {
    expect(read(documentPath)).toBe(renderErrors(readCodes(read(sourcePath))))
  })

  it('the error page lists every error code', () => {
    const codes = readCodes(read(sourcePath))
    expect(Object.fromEntries(codes.map(({ code, family }) => [code, family]))).toEqual(ERROR_FAMILIES)
  })

  it('generating the error page fails if a code lacks a comment', () => {
    expect(() => readCodes(`const ERROR_FAMILIES = { LOST: 'refused' }`)).toThrow(/LOST has no comment/)
    expect(() => readCodes('')).toThrow(/not found/)
  })
})
