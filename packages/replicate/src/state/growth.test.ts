import { expect, it } from 'vitest'
import { DIRECT, type Editor } from './editor.js'
import { measuring } from './growth.js'

const fresh = () => ({ text: 'some text', count: 1, list: ['one', 'two'], map: new Map([['key', 'value']]) })

it.each<[string, number, (editor: Editor, state: ReturnType<typeof fresh>) => void]>([
  ['deleting a field', -1, (editor, state) => editor.delete(state, 'text')],
  ['deleting from a Map', -1, (editor, { map }) => editor.delete(map, 'key')],
  ['deleting an absent key', 0, (editor, { map }) => editor.delete(map, 'absent')],
  ['a shorter value', -1, (editor, state) => editor.set(state, 'list', ['one'])],
  ['a value of equal size', 0, (editor, state) => editor.set(state, 'count', 2)],
  ['a new empty field', 1, (editor, state) => editor.set(state, 'other', {})],
  ['truncating an array', -1, (editor, { list }) => editor.set(list, 'length', 0)],
  ['a splice that removes', -1, (editor, { list }) => editor.splice(list, 0, 1, [])],
  ['a splice that adds', 1, (editor, { list }) => editor.splice(list, 2, 0, ['three'])],
])('the measured growth for %s has the sign %i', (_, sign, change) => {
  const [measured, plain] = [fresh(), fresh()]
  let growth = 0
  change(
    measuring(DIRECT, (bytes) => (growth += bytes)),
    measured,
  )
  change(DIRECT, plain)
  expect([Math.sign(growth), measured]).toEqual([sign, plain])
})
