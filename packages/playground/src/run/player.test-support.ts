import { exactSettle, type Settle } from '@balsa/sim/internal'
import { expect } from 'vitest'
import type { Action } from '../actions.js'
import type { SharedLink } from '../link.js'
import type { Command, Frame } from '../protocol.js'
import { Player } from './player.js'

/** Opens a link in a new player. Except for `attempt`, each call expects its command to be accepted. */
export async function open(link: SharedLink) {
  const player = new Player(exactSettle(globalThis) as Settle)
  const attempt = (command: Command) => player.handle({ command, withHeartbeats: false })
  const send = async (command: Command): Promise<Frame> => {
    const { frame, problem } = await attempt(command)
    expect(problem).toBeNull()
    return frame as Frame
  }
  const pass = async (ms: number) => send({ type: 'seek', toMs: (await send({ type: 'show' })).nowMs + ms })
  return { first: await send({ type: 'open', link }), attempt, send, pass, act: (action: Action) => send({ type: 'act', action }) }
}

export const statesOf = ({ members }: Frame) => members.map(({ state }) => state)
export const keysOf = ({ members }: Frame) => members.map(({ keys }) => keys.map((pair) => pair.join('=')).join(' '))
export const eventTexts = ({ events }: Frame) => events.map(({ text }) => text).join('\n')
/** Returns, for each member, the stages (written, fsynced and so on) of its log entries that have this label. */
export const stagesOf = ({ members }: Frame, label: string) =>
  members.map(({ log }) => log.flatMap((entry) => (entry?.short === label ? entry.stage : [])).join(' '))
