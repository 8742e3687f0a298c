import { BalsaError } from '@balsa/util/internal'
import { asMemberId } from '../../base/types.js'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { SeededRandom } from '../../testing/memory/seeded-random.js'
import { describe, expect, it } from 'vitest'
import { type Checkpoint, DivergenceWatch } from './divergence-watch.js'

const mark = (index: number, hash: string): Checkpoint => ({ index, hash })

/** Creates a DivergenceWatch for member 1 of `size` members. The other members respond with their entry in `answers`. */
function watch(size: number, marks: readonly Checkpoint[]) {
  const clock = new ManualClock()
  const answers = new Map<string, readonly Checkpoint[] | 'silent'>()
  const lines: { readonly level: string; readonly fields: object; readonly text: string }[] = []
  const write = (level: string) => (fields: object, text: string) => void lines.push({ level, fields, text })
  const ids = Array.from({ length: size - 1 }, (_, at) => at + 2)
  const members = new Set(ids)
  const own = { marks }
  const verdicts: (string | null)[] = []
  const watched = new DivergenceWatch({
    clock,
    random: new SeededRandom(1),
    logger: { error: write('error'), info: write('info') },
    everyMs: 5000,
    others: () => [...members].map((id) => ({ id: asMemberId(id), name: `n${id}` })),
    marks: () => own.marks,
    isMajority: (voters, withSelf) => 2 * (voters.length + Number(withSelf)) > members.size + 1,
    onVerdict: ({ suspect }) => void verdicts.push(suspect),
    ask: (id) => {
      const answer = answers.get(`c:${id}`) ?? marks
      if (answer === 'silent') return Promise.reject(new BalsaError('UNAVAILABLE', 'unreachable'))
      return Promise.resolve(answer)
    },
  })
  return { watched, clock, answers, lines, members, own, verdicts }
}

const GOOD = [mark(1, 'a'), mark(5, 'b')]

describe('DivergenceWatch', () => {
  it('reports nothing for members that agree, are unreachable or share no checkpoint', async () => {
    const { watched, answers, lines } = watch(5, GOOD)
    answers.set('c:3', 'silent')
    answers.set('c:4', [mark(7, 'z')])
    await watched.check()
    expect([watched.current, lines]).toEqual([null, []])
  })

  it('names the member that differs from the majority as the suspect', async () => {
    const good = watch(3, GOOD)
    good.answers.set('c:3', [mark(1, 'a'), mark(5, 'bad')])
    await good.watched.check()
    expect(good.watched.current).toMatchObject({
      suspect: 'other',
      members: [3],
      text: expect.stringMatching(/n3 at index 5: most members agree/),
    })
    const bad = watch(3, [mark(1, 'a'), mark(5, 'bad')])
    for (const address of ['c:2', 'c:3']) bad.answers.set(address, GOOD)
    await bad.watched.check()
    expect(bad.watched.current).toMatchObject({ suspect: 'this', members: [2, 3] })
    expect([good.verdicts, bad.verdicts]).toEqual([['other'], ['this']])
    const two = watch(2, GOOD)
    two.answers.set('c:2', [mark(5, 'bad')])
    await two.watched.check()
    expect(two.watched.current).toMatchObject({ suspect: 'unknown' })
  })

  it.each([
    ['all three differ', 3, [[mark(5, 'x')], [mark(5, 'y')]]],
    ['two of five differ and two are silent', 5, [[mark(5, 'x')], [mark(5, 'x')], 'silent', 'silent']],
    ['the others agree only before the difference', 3, [[mark(1, 'a'), mark(5, 'x')], [mark(1, 'a')]]],
  ] as const)('leaves the suspect unknown when %s', async (_, size, theirs) => {
    const { watched, answers, verdicts } = watch(size, GOOD)
    for (const [at, answer] of theirs.entries()) answers.set(`c:${at + 2}`, answer)
    await watched.check()
    await watched.check()
    expect(verdicts).toEqual(['unknown'])
  })

  it('does not count an unreachable member toward the majority if it last agreed before the divergence', async () => {
    const { watched, answers, own } = watch(3, GOOD)
    await watched.check()
    own.marks = [mark(9, 'bad')]
    answers.set('c:2', [mark(9, 'c')])
    answers.set('c:3', 'silent')
    await watched.check()
    expect(watched.current).toMatchObject({ suspect: 'unknown', members: [2] })
  })

  it('compares hashes at the newest common index, and stops reporting a diverged member once it is repaired or removed', async () => {
    const { watched, answers, lines, members, own } = watch(3, GOOD)
    answers.set('c:2', [mark(1, 'bad'), mark(5, 'b')])
    answers.set('c:3', [mark(5, 'bad')])
    await watched.check()
    expect(watched.current?.members).toEqual([3])
    answers.set('c:3', 'silent')
    await watched.check()
    expect(watched.current?.members).toEqual([3])
    own.marks = [mark(9, 'c')]
    answers.set('c:3', [mark(9, 'c')])
    await watched.check()
    expect(watched.current).toBeNull()
    expect(lines.at(-1)).toMatchObject({ level: 'info', text: 'the states of the members agree again' })
    answers.set('c:2', [mark(9, 'bad')])
    await watched.check()
    expect(watched.current?.members).toEqual([2])
    members.delete(2)
    await watched.check()
    expect(watched.current).toBeNull()
  })

  it('checks periodically, logs a divergence once and again after ten minutes, and stops cleanly', async () => {
    const { watched, clock, answers, lines } = watch(3, GOOD)
    answers.set('c:3', [mark(5, 'bad')])
    await clock.advanceAsync(20_000)
    expect(lines).toHaveLength(1)
    expect(lines[0]).toMatchObject({
      level: 'error',
      fields: { name: 'n3', index: 5, ours: 'b', theirs: 'bad', suspect: 'other' },
      text: expect.stringMatching(/^DIVERGED: /),
    })
    await clock.advanceAsync(11 * 60_000)
    expect(lines).toHaveLength(2)
    watched.stop()
    expect(clock.pending).toBe(0)
  })
})
