import { SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { Leaf, Position } from './leaf.js'

/** Compares the result with that of a leaf that remembers no earlier seek. */
function checkedSeek(leaf: Leaf, key: string): Position {
  const [fresh, position, expected] = [new Leaf(0), new Position(), new Position()]
  fresh.assign(leaf.bytes.subarray(0, leaf.length))
  fresh.seek(key, expected)
  leaf.seek(key, position)
  // Without a next entry, `sharedAfter` has no meaning.
  if (position.at === leaf.length) position.sharedAfter = expected.sharedAfter
  expect(position).toEqual(expected)
  return position
}

it.each([1, 2, 3])('a seek that resumes finds what a seek from the start finds (seed %i)', (seed) => {
  const random = new SeededRandom(seed)
  const below = (limit: number) => Math.floor(random.next() * limit)
  const drawKey = () => Array.from({ length: 1 + below(4) }, () => '\0a\xff'[below(3)]).join('')
  const leaf = new Leaf(64)
  for (let step = 0; step < 2000; step++) {
    const key = drawKey()
    const position = checkedSeek(leaf, key)
    // A reader may seek between an editor's seek and its change.
    if (below(2) === 0) checkedSeek(leaf, drawKey())
    if (!position.isFound) leaf.insert(key, position, 2)
    else if (below(30) === 0 && position.index > 0) leaf.split(position.index, new Leaf(0))
    else if (below(2) === 0) leaf.remove(key, position.at)
    else leaf.resizeCell(position.at, 2 + below(5))
  }
})

it.each([0, 124, 200])('a leaf that is sought often finds the same positions, before and after changes (prefix of %i)', (prefixBytes) => {
  const random = new SeededRandom(prefixBytes)
  const below = (limit: number) => Math.floor(random.next() * limit)
  const drawKey = () => 'p'.repeat(prefixBytes) + Array.from({ length: 1 + below(6) }, () => '\0a\xff'[below(3)]).join('')
  const leaf = new Leaf(64)
  for (let round = 0; round < 30; round++) {
    for (let changes = round === 0 ? 150 : 1; changes > 0; changes--) {
      const key = drawKey()
      const position = checkedSeek(leaf, key)
      if (!position.isFound) leaf.insert(key, position, 2)
      else if (below(2) === 0) leaf.remove(key, position.at)
      else leaf.resizeCell(position.at, 2 + below(5))
    }
    for (let seeks = 0; seeks < 120; seeks++) checkedSeek(leaf, drawKey())
  }
})
