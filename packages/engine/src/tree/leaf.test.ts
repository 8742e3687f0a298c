import { SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { Leaf, Position } from './leaf.js'

it.each([1, 2, 3])('a seek that resumes finds what a seek from the start finds (seed %i)', (seed) => {
  const random = new SeededRandom(seed)
  const below = (limit: number) => Math.floor(random.next() * limit)
  const drawKey = () => Array.from({ length: 1 + below(4) }, () => '\0a\xff'[below(3)]).join('')
  const leaf = new Leaf(64)
  const seek = (key: string) => {
    const [fresh, position, expected] = [new Leaf(0), new Position(), new Position()]
    fresh.assign(leaf.bytes.subarray(0, leaf.length))
    fresh.seek(key, expected)
    leaf.seek(key, position)
    // Without a next entry, `sharedAfter` has no meaning.
    if (position.at === leaf.length) position.sharedAfter = expected.sharedAfter
    expect(position).toEqual(expected)
    return position
  }
  for (let step = 0; step < 2000; step++) {
    const key = drawKey()
    const position = seek(key)
    // A reader may seek between an editor's seek and its change.
    if (below(2) === 0) seek(drawKey())
    if (!position.isFound) leaf.insert(key, position, 2)
    else if (below(30) === 0 && position.index > 0) leaf.split(position.index, new Leaf(0))
    else if (below(2) === 0) leaf.remove(key, position.at)
    else leaf.resizeCell(position.at, 2 + below(5))
  }
})
