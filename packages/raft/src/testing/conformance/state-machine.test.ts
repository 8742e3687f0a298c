import { describe, expect, it } from 'vitest'
import type { AppliedCommand, StateMachine } from '../../ports/state-machine.js'
import { bytesOf, textOf, WordList } from '../../replica/word-list.test-support.js'
import type { StateMachineFixture } from './state-machine.js'
import { stateMachineConformance } from './state-machine.js'

type Words = StateMachine<number, 'words' | 'length', readonly string[] | number>

const fixtureOf = (create: () => Words) => (): StateMachineFixture<number, 'words' | 'length', readonly string[] | number> => ({
  create,
  commands: Array.from({ length: 30 }, (_, position) => bytesOf(`word${position}`)),
  queries: ['words', 'length'],
})

describe('WordList conforms to StateMachine', () => {
  for (const { name, run } of stateMachineConformance(fixtureOf(() => new WordList()))) it(name, run)
})

/** Returns the names of the cases that this machine fails. */
async function failed(create: () => Words, as = (command: Uint8Array): Uint8Array => command): Promise<readonly string[]> {
  const names: string[] = []
  const fixture = fixtureOf(create)
  for (const { name, run } of stateMachineConformance(() => ({ ...fixture(), commands: fixture().commands.map(as) }))) {
    await run().catch(() => names.push(name))
  }
  return names
}

describe('the state machine conformance suite', () => {
  it('catches a machine that keeps its state when it restores an empty snapshot', async () => {
    class Sticky extends WordList {
      override async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
        const before = this.words
        await super.restore(chunks)
        if (this.words.length === 0) this.words = before
      }
    }
    expect(await failed(() => new Sticky())).toContain('an empty snapshot resets')
  })

  it('catches a machine that adds a snapshot to its state instead of replacing the state', async () => {
    class Adding extends WordList {
      override async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
        const before = this.words
        await super.restore(chunks)
        this.words = [...before, ...this.words]
      }
    }
    expect(await failed(() => new Adding())).toContain('restore replaces the whole state')
  })

  it('catches a snapshot that changes while it is read', async () => {
    class Moving extends WordList {
      override async *snapshot(): AsyncGenerator<Uint8Array> {
        for (let at = 0; at < this.words.length; at++) yield bytesOf(`${this.words[at]} `)
      }
    }
    expect(await failed(() => new Moving())).toContain('a snapshot is point-in-time, even if commands are applied while it is read')
  })

  it('catches a machine whose results depend on input from outside the log', async () => {
    let calls = 0
    class Random extends WordList {
      override apply(batch: readonly AppliedCommand[]): readonly number[] {
        return batch.map(({ command }) => this.words.push(`${textOf(command)}${calls++}`))
      }
    }
    expect(await failed(() => new Random())).toContain('equal commands give equal results and equal state')
  })

  it('catches a machine that depends on batch or chunk boundaries, or swallows errors', async () => {
    class Careless extends WordList {
      override apply(batch: readonly AppliedCommand[]): readonly number[] {
        this.words.push(`batch of ${batch.length}`)
        return batch.map(({ command }) => this.words.push(textOf(command)))
      }
      override async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
        this.words = []
        try {
          for await (const chunk of chunks)
            this.words.push(
              ...textOf(chunk)
                .split(' ')
                .filter((word) => word !== ''),
            )
        } catch {
          this.words = []
        }
      }
    }
    const names = await failed(() => new Careless())
    expect(names).toContain('batch boundaries do not affect results or state')
    expect(names).toContain('chunk boundaries do not affect a restore')
    expect(names).toContain('restore fails when its input fails')
  })

  it('catches a machine that modifies its commands, even if they are Buffers', async () => {
    class MutatesCommands extends WordList {
      override apply(batch: readonly AppliedCommand[]): readonly number[] {
        return batch.map(({ command }) => this.words.push(textOf(command.fill(87, 0, 1))))
      }
    }
    const asBuffer = (command: Uint8Array): Uint8Array => Buffer.from(command)
    expect(await failed(() => new MutatesCommands(), asBuffer)).toEqual(['commands are not changed'])
  })
})
