import { expect, it } from 'vitest'
import { detachThrown } from './thrown.js'

it('detachThrown replaces state views in an error at any depth, despite cycles, without calling getters', () => {
  const view = {}
  const copyOf = (object: object) => (object === view ? 'copy' : undefined)
  const error = Object.assign(new Error('failed', { cause: view }), { byId: new Map([[1, [view]]]), self: {} })
  error.self = error
  Object.defineProperty(error, 'lazy', { get: () => JSON.parse('!') })
  expect(detachThrown(error, copyOf)).toBe(error)
  expect([error.cause, error.byId, detachThrown(view, copyOf), detachThrown(1, copyOf)]).toEqual([
    'copy',
    new Map([[1, ['copy']]]),
    'copy',
    1,
  ])
})
