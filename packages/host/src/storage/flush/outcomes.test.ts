import { expect, it } from 'vitest'
import { Outcomes } from './outcomes.js'

it('writes behind one that has failed tell its reason, which comes later than their no', async () => {
  const outcomes = new Outcomes('state.mdb')
  let tellReason: (reason: Error) => void = () => undefined
  const commitError = new Promise<never>((_, reject) => {
    tellReason = reject
  })
  const ended: string[] = []
  const add = (name: string, done: Promise<boolean>): Promise<void> =>
    outcomes
      .add(() => done)
      .then(
        () => void ended.push(`${name} done`),
        (error: unknown) => void ended.push(`${name} ${String(error)}`),
      )
  const all = [
    add('first', Promise.resolve(true)),
    add('second', Promise.reject(Object.assign(new Error('Commit failed'), { commitError }))),
    add('third', Promise.resolve(false)),
    add('fourth', Promise.resolve(false)),
  ]
  await all[0]
  await new Promise((resolve) => setImmediate(resolve))
  expect(ended).toEqual(['first done'])
  tellReason(Object.assign(new Error('No space left on device'), { code: 28 }))
  await Promise.all(all)
  const reason = 'BalsaError: write state.mdb: No space left on device'
  expect(ended).toEqual(['first done', `second ${reason}`, `third ${reason}`, `fourth ${reason}`])
})

it('a write that is not done although all before it were is an error of its own', async () => {
  const outcomes = new Outcomes('state.mdb')
  await outcomes.add(() => Promise.resolve(true))
  await expect(outcomes.add(() => Promise.resolve(false))).rejects.toMatchObject({ code: 'IO_ERROR', family: 'fatal' })
})

it('what LMDB gave up without a reason is written again, and what came behind it, in their order', async () => {
  const outcomes = new Outcomes('state.mdb')
  const givenUp = Object.assign(new Error('MDB_BAD_TXN'), { code: -30782 })
  const failures = [givenUp]
  const written: string[] = []
  /** As the file does it: only behind the one before it. */
  const write =
    (name: string, before: string | undefined): (() => Promise<boolean>) =>
    () => {
      const failure = failures.pop()
      if (failure !== undefined) return Promise.reject(failure)
      const isNext = written.at(-1) === before
      if (isNext) written.push(name)
      return Promise.resolve(isNext)
    }
  await Promise.all([outcomes.add(write('a', undefined)), outcomes.add(write('b', 'a')), outcomes.add(write('c', 'b'))])
  expect(written).toEqual(['a', 'b', 'c'])
})

it.each([-30798, -30788, -30782, -30781, -30779])('shifts the free list before it repeats a write that failed with %i', async (code) => {
  let shifts = 0
  const outcomes = new Outcomes('state.mdb', { shiftFreeList: async () => shifts++ })
  await outcomes.add(() => (shifts < 2 ? Promise.reject(Object.assign(new Error('abandoned'), { code })) : Promise.resolve(true)))
  expect(shifts).toBe(2)
})

it('what LMDB gives up again and again is an error', async () => {
  const outcomes = new Outcomes('state.mdb')
  const givenUp = Object.assign(new Error('MDB_BAD_TXN'), { code: -30782 })
  await expect(outcomes.add(() => Promise.reject(givenUp))).rejects.toMatchObject({ code: 'IO_ERROR', cause: givenUp })
})
