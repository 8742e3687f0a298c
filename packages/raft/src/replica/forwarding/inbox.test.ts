import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm } from '../../base/types.js'
import { ForwardInbox } from './inbox.js'

function setUp() {
  const inbox = new ForwardInbox(asTerm(2))
  const receive = ({ sequence = 1, floor = 1, stream = 7, term = 2 } = {}) =>
    inbox.receive(asMemberId(1), {
      type: 'forward',
      term: asTerm(term),
      stream,
      floor,
      commands: [{ sequence, payload: Uint8Array.of(1) }],
    })
  return { inbox, receive }
}

describe('ForwardInbox', () => {
  it.each([asIndex(5), new BalsaError('OVERLOADED', 'full')])('answers a duplicate with the first decision: %s', (outcome) => {
    const { inbox, receive } = setUp()
    for (const command of [...receive(), ...receive()]) inbox.decide(command, outcome)
    const first = inbox.takeResponses()
    expect(first).toMatchObject([{ to: 1, response: { outcomes: [{ sequence: 1, outcome }] } }])
    expect([receive(), inbox.takeResponses()]).toEqual([[], first])
  })

  it("ignores commands below the stream's lowest awaited sequence number, or for another term", () => {
    const { inbox, receive } = setUp()
    receive()
    receive({ sequence: 2 ** 40, floor: 2 ** 40 })
    expect([receive(), receive({ stream: 8, term: 1 }), inbox.takeResponses()]).toEqual([[], [], []])
  })

  it('recognises duplicate commands however often their sender has restarted since', () => {
    const { receive } = setUp()
    const receiveAll = () => [1, 2, 3, 4, 5].flatMap((stream) => receive({ stream })).length
    expect([receiveAll(), receiveAll()]).toEqual([5, 0])
  })
})
