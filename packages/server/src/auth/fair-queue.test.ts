import { expect, it } from 'vitest'
import { FairQueue } from './fair-queue.js'

function drained(queue: FairQueue<string>): string[] {
  const all: string[] = []
  for (let work = queue.next(); work !== null; work = queue.next()) all.push(work)
  return all
}

it('serves the owners of queued work round-robin', () => {
  const queue = new FairQueue<string>(10)
  for (const work of ['a1', 'a2', 'a3', 'b1', 'c1', 'c2']) expect(queue.add(work[0] ?? '', work)).toBeNull()
  expect(drained(queue)).toEqual(['a1', 'b1', 'c1', 'a2', 'c2', 'a3'])
  expect(queue.next()).toBeNull()
})

it('evicts work from the owner with the most work when the queue is full', () => {
  const queue = new FairQueue<string>(4)
  for (const work of ['a1', 'a2', 'a3', 'a4']) queue.add('a', work)
  expect(queue.add('a', 'a5')).toBe('a5')
  expect(queue.add('b', 'b1')).toBe('a4')
  expect(queue.add('b', 'b2')).toBe('a3')
  expect(queue.add('b', 'b3')).toBe('b3')
  expect(queue.add('c', 'c1')).toBe('a2')
  expect(drained(queue)).toEqual(['a1', 'b1', 'c1', 'b2'])
})

it('frees the slot of removed work', () => {
  const queue = new FairQueue<string>(2)
  for (const work of ['a1', 'b1']) queue.add(work[0] ?? '', work)
  expect([queue.remove('a', 'a1'), queue.remove('a', 'a1'), queue.remove('b', 'a1')]).toEqual([true, false, false])
  expect(queue.add('c', 'c1')).toBeNull()
  expect(drained(queue)).toEqual(['b1', 'c1'])
})

it('removes and returns all matching work', () => {
  const queue = new FairQueue<string>(10)
  for (const work of ['a1', 'a2', 'b1', 'a1']) queue.add(work[0] ?? '', work)
  expect(queue.take((work) => work.endsWith('1'))).toEqual(['a1', 'a1', 'b1'])
  expect(drained(queue)).toEqual(['a2'])
})
