import { describe, expect, it } from 'vitest'
import { asMemberId, asTerm, type Configuration } from '../base/types.js'
import { ackFrom, IsolatedCore } from '../testing/core/isolated-core.test-support.js'
import { configurationOf, TestCluster } from '../testing/core/test-cluster.test-support.js'
import type { Message } from './messages.js'

/** Returns a leader whose first entry is committed, and acknowledged by every peer. */
function leader(configuration: Configuration = configurationOf([1, 2, 3]), term = 1): IsolatedCore {
  const node = new IsolatedCore({ configuration, term: term - 1, commitNotifyMs: 5 }).lead()
  for (const { id } of configuration.members.slice(1)) node.receive(ackFrom(id, term, 1))
  node.tick(5)
  return node
}

/** The messages that the leader sends because of a ReadIndex request. */
function ask(node: IsolatedCore, from: number, term = 1) {
  node.outbox()
  node.receive({ type: 'readIndexRequest', from: asMemberId(from), to: asMemberId(1), term: asTerm(term), request: 7 })
  return node.outbox()
}

it("a duplicate of an earlier ReadIndex response does not give a follower's next read an old index", () => {
  const cluster = new TestCluster(3)
  cluster.elect(1)
  const responses: Message[] = []
  cluster.step(2, { type: 'read', ref: 1 })
  cluster.settle((message) => message.type !== 'readIndexResponse' || responses.push(message) > 0)
  cluster.propose(1, 'newer')
  cluster.settle()
  cluster.step(2, { type: 'read', ref: 2 })
  cluster.queue.unshift(...responses)
  cluster.settle()
  expect(cluster.member(2).reads).toEqual([
    { ref: 1, index: 1 },
    { ref: 2, index: 2 },
  ])
})

describe('a ReadIndex request', () => {
  it('a ReadIndex request needs no heartbeat round if its sender and the leader form a quorum', () => {
    expect(ask(leader(), 3)).toMatchObject([{ type: 'readIndexResponse', to: 3, request: 7, index: 1 }])
  })

  it.each([
    ['one of four voters', configurationOf([1, 2, 3, 4])],
    ['a learner', configurationOf([1, 2, 3], [4])],
  ])('a ReadIndex request needs a heartbeat round if its sender is %s', (_, configuration) => {
    expect(ask(leader(configuration), 4).map(({ type }) => type)).toEqual(['heartbeat', 'heartbeat', 'heartbeat'])
  })

  it('a ReadIndex request is not answered until the leader has committed an entry of its term', () => {
    const node = new IsolatedCore().lead()
    expect(ask(node, 3)).toEqual([])
  })

  it('a ReadIndex request from an earlier term is refused', () => {
    expect(ask(leader(undefined, 2), 3, 1)).toMatchObject([{ type: 'readIndexResponse', index: 'NOT_LEADER' }])
  })

  it('a ReadIndex request is refused by a member of the same term that does not lead', () => {
    expect(ask(new IsolatedCore({ term: 1 }), 3)).toMatchObject([{ type: 'readIndexResponse', index: 'NOT_LEADER' }])
  })

  it("a voter's ReadIndex request does not confirm the pending reads of other members", () => {
    const node = leader(configurationOf([1, 2, 3], [4]))
    ask(node, 4)
    expect(ask(node, 3)).toMatchObject([{ type: 'readIndexResponse', to: 3 }])
  })

  it('a ReadIndex request makes the leader send the commit index that the read needs', () => {
    const node = leader()
    node.propose('x')
    node.receive(ackFrom(2, 1, 2))
    expect(ask(node, 2)).toMatchObject([
      { type: 'readIndexResponse', index: 2 },
      { type: 'heartbeat', to: 2, commit: 2 },
    ])
    expect(ask(node, 3)).toMatchObject([
      { type: 'appendEntries', to: 3, leaderCommit: 2 },
      { type: 'readIndexResponse', index: 2 },
    ])
  })
})

describe('a read round', () => {
  /** Lets the followers in `alive` respond, in that order. Returns all messages in both directions. */
  function exchange(node: IsolatedCore, sent: readonly Message[], alive: readonly number[]): Message[] {
    const responses = alive.flatMap((id) =>
      sent.flatMap((message) => (message.type === 'heartbeat' && message.to === id ? [responseTo(message)] : [])),
    )
    for (const response of responses) node.receive(response)
    return [...sent, ...responses, ...node.outbox()]
  }
  const responseTo = ({ from, to, term, round }: Extract<Message, { type: 'heartbeat' }>): Message => ({
    type: 'heartbeatResponse',
    from: to,
    to: from,
    term,
    round,
    stamp: 0,
    health: 'healthy',
  })
  const read = (node: IsolatedCore, alive: readonly number[]) => exchange(node, ask(node, 2), alive)
  const asked = (messages: readonly Message[]) => messages.filter(({ type }) => type === 'heartbeat').map(({ to }) => to)
  const ANSWERED = { type: 'readIndexResponse', index: 1 }

  it.each([
    [5, 6],
    [7, 8],
  ])("makes a follower's read among %i members take %i messages", (size, messages) => {
    const ids = Array.from({ length: size }, (_, at) => at + 1)
    const node = leader(configurationOf(ids))
    read(node, ids)
    const afterRequest = read(node, ids)
    expect(afterRequest.at(-1)).toMatchObject(ANSWERED)
    expect(1 + afterRequest.length).toBe(messages)
    node.tick(5)
    expect(node.outbox()).toEqual([])
  })

  it('goes to the others after commitNotifyMs if a chosen follower is silent, and then leaves that one out', () => {
    const node = leader(configurationOf([1, 2, 3, 4, 5]))
    read(node, [2, 3, 4, 5])
    expect(read(node, [2, 4, 5]).at(-1)).not.toMatchObject(ANSWERED)
    expect(node.core.deadlineMs()).toBe(node.nowMs + 5)
    node.tick(5)
    expect(exchange(node, node.outbox(), [2, 4, 5]).at(-1)).toMatchObject(ANSWERED)
    expect(asked(read(node, [2, 4, 5]))).toEqual([2, 4])
  })

  it('lets faster followers replace the chosen ones', () => {
    const node = leader(configurationOf([1, 2, 3, 4, 5]))
    read(node, [2, 3, 4, 5])
    node.tick(0.6 * (node.core.deadlineMs() - node.nowMs))
    read(node, [5, 4, 3, 2])
    expect(asked(read(node, [5, 4, 3, 2]))).toEqual([4, 5])
  })
})
