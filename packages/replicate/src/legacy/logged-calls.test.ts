/** Release 0.2.0 logged calls instead of their changes. A member that replays such a log runs the commands. */
import { encodeValue } from '@balsa/node/internal'
import { asIndex, asTerm } from '@balsa/raft'
import { REPLICATE_TAG } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { encodeSessionCommand } from '../../../raft/src/replica/sessions/session-format.js'
import { assemble } from '../instance.js'
import { type Commands, readProgram } from '../program.js'

type State = { n: number }

const commands = {
  add: (state: State) => (state.n += 1),
  fail: (state: State) => [(state.n += 1), JSON.parse('!')],
  addLater: (state: State) => void Promise.resolve().then(() => (state.n += 1)),
}

async function replay(names: readonly string[], own: Commands<State> = commands) {
  const mistakes: string[] = []
  const resolved = () => Promise.resolve()
  const hooks = { pause: resolved, keepAside: resolved, onMistake: ({ message }: Error) => void mistakes.push(message) }
  const machine = assemble(readProgram({ initial: { n: 0 }, commands: own }), hooks).newMachine()
  const announcement = { id: 1, name: 'a', commands: Object.keys(commands), removed: [], initial: encodeValue({ n: 0 }) }
  const calls = names.map((name, at) =>
    encodeSessionCommand(REPLICATE_TAG, {
      session: 1,
      sequence: at + 1,
      floor: 1,
      sinceIndex: 1,
      command: encodeValue(['call', name, []]),
    }),
  )
  const log = [encodeValue(['announce', announcement]), ...calls]
  await machine.apply(log.map((command, at) => ({ index: asIndex(at + 1), term: asTerm(1), timeMs: 0, command })))
  return { state: machine.data.state, mistakes }
}

it('runs each logged call, and rolls back one that throws', async () => {
  expect(await replay(['add', 'fail', 'add'])).toEqual({ state: { n: 2 }, mistakes: [] })
})

it('drops and reports a write after the command has returned', async () => {
  expect(await replay(['addLater'])).toEqual({ state: { n: 0 }, mistakes: [expect.stringContaining('command "addLater"')] })
})

it('fails if the program lacks a logged command, because the other members have run it', async () => {
  await expect(replay(['fail'], { add: commands.add })).rejects.toThrow('command "fail", which this instance lacks')
})
