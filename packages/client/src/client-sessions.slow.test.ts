import type { DecodedRequest } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
import { ScriptedCluster } from './scripted-cluster.test-support.js'

const kindOf = (request: DecodedRequest): string => (request.type === 'write' ? request.parsed.type : request.type)
const kinds = (cluster: ScriptedCluster): string[] => [...cluster.members.values()].flatMap((member) => member.requests.map(kindOf))
const stats = (cluster: ScriptedCluster) => cluster.machine.query({ type: 'stats' })

describe('sessions', () => {
  it('opens a session on the first write, not on a read', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    await cluster.settle(client.get('k'))
    expect(stats(cluster).sessions).toBe(0)
    await cluster.settle(Promise.all([client.put('a', '1'), client.put('b', '2'), client.put('c', '3')]))
    expect(kinds(cluster)).toEqual(['get', 'openSession', 'put', 'batch'])
  })

  it('opens only one session, even if the response to openSession is lost', async () => {
    const cluster = new ScriptedCluster()
    let opens = 0
    cluster.script((request) => (kindOf(request) === 'openSession' && opens++ < 3 ? 'executeAndBreak' : 'serve'))
    const client = cluster.client()
    await cluster.settle(client.put('k', 'v'))
    expect(stats(cluster).sessions).toBe(1)
    expect(opens).toBe(4)
  })

  it('stops trying to open a session once no write is waiting for it', async () => {
    const cluster = new ScriptedCluster()
    cluster.script(() => 'ignore')
    const client = cluster.client()
    expect(await cluster.outcome(client.put('k', 'v', { deadlineMs: 1500 }))).toBe('DEADLINE refused')
    const asked = kinds(cluster).length
    cluster.clock.advance(60_000)
    expect(kinds(cluster).length).toBeLessThanOrEqual(asked + 1)
    cluster.script(() => 'serve')
    await cluster.settle(client.put('k', 'v'))
    expect(cluster.value('k')).toBe('v')
  })

  it('sends session keep-alives only while there are no writes', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client({ sessionTtlMs: 9000 })
    for (let round = 0; round < 20; round++) {
      await cluster.settle(client.put('k', `${round}`))
      cluster.clock.advance(2000)
    }
    expect(kinds(cluster).filter((kind) => kind === 'keepAlive').length).toBe(0)
    cluster.clock.advance(60_000)
    const keepAlives = kinds(cluster).filter((kind) => kind === 'keepAlive').length
    expect(keepAlives).toBeGreaterThanOrEqual(18)
    expect(keepAlives).toBeLessThanOrEqual(21)
    await cluster.settle(client.put('k', 'late'))
    expect(kinds(cluster).filter((kind) => kind === 'openSession').length).toBe(1)
  })

  it('silently replaces a session that expired before a write was sent', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    await cluster.settle(client.append('k', '1'))
    cluster.timeOffsetMs += 10_000_000
    expect(await cluster.settle(Promise.all([client.append('k', '2'), client.append('k', '2'), client.put('other', 'x')]))).toHaveLength(3)
    expect(cluster.value('k')).toBe('122')
    expect(kinds(cluster).filter((kind) => kind === 'openSession').length).toBe(2)
  })

  it('reports OUTCOME_UNKNOWN, with the cause, if the session expires while a write is retried', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    await cluster.settle(client.append('k', '1'))
    let first = true
    cluster.script((request) => {
      if (kindOf(request) !== 'append' || !first) return 'serve'
      first = false
      cluster.timeOffsetMs += 10_000_000
      // The client cannot know whether the write ran before the session expired. Here it did not.
      return 'executeAndBreak'
    })
    await expect(cluster.settle(client.append('k', '2'))).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      family: 'unknown',
      hint: expect.stringContaining('session'),
      cause: { code: 'SESSION_EXPIRED' },
    })
    await cluster.settle(client.append('k', '3'))
    expect(cluster.value('k')).toBe('13')
  })

  it('reports OUTCOME_UNKNOWN if a retry is denied permission, because an earlier attempt may have been applied', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    await cluster.settle(client.append('k', '1'))
    let attempts = 0
    cluster.script((request) => {
      if (kindOf(request) !== 'append') return 'serve'
      if (attempts++ === 0) return 'executeAndBreak'
      vi.spyOn(cluster.machine.guard, 'refusalOf').mockReturnValue('PERMISSION_DENIED')
      return 'serve'
    })
    expect(await cluster.outcome(client.append('k', '2'))).toBe('OUTCOME_UNKNOWN unknown')
    expect(await cluster.outcome(client.append('k', '3'))).toBe('PERMISSION_DENIED refused')
    expect(cluster.value('k')).toBe('12')
  })

  it('resends a write in a new session if its session expired and every attempt was refused', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    await cluster.settle(client.append('k', '1'))
    let refusals = 0
    cluster.script((request) => {
      if (kindOf(request) !== 'append' || refusals++ >= 2) return 'serve'
      cluster.timeOffsetMs += 10_000_000
      return { refuse: new BalsaError('OVERLOADED', 'later') }
    })
    await cluster.settle(client.append('k', '2'))
    expect(cluster.value('k')).toBe('12')
  })

  it('lets the cluster discard the cached results of writes that will not be retried', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    for (let at = 0; at < 50; at++) await cluster.settle(client.put('k', `${at}`))
    expect(stats(cluster).sessionResults).toBe(1)
    await cluster.settle(Promise.all(Array.from({ length: 200 }, (_, at) => client.put(`k${at}`, 'v'))))
    await cluster.settle(client.put('k', 'v'))
    await cluster.settle(client.put('k', 'v'))
    expect(stats(cluster).sessionResults).toBe(1)
  })

  it('holds back new writes if one unanswered write makes the session keep too many results', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client({ attemptTimeoutMs: 50_000, maxInFlight: 100 })
    await cluster.settle(client.put('k', 'v'))
    let stuck = 0
    cluster.script((request) => (kindOf(request) === 'append' ? (stuck++, 'executeMutely') : 'serve'))
    const slow = cluster.outcome(client.append('stuck', 'x', { deadlineMs: 20_000 }))
    const puts = Array.from({ length: 6000 }, (_, at) => cluster.outcome(client.put('k', `${at}`, { deadlineMs: 30_000 })))
    cluster.clock.advance(15_000)
    expect(stats(cluster).sessionResults).toBe(4096)
    expect(await cluster.settle(slow)).toBe('OUTCOME_UNKNOWN unknown')
    const outcomes = await cluster.settle(Promise.all(puts))
    expect(outcomes.filter((outcome) => typeof outcome === 'string')).toEqual([])
    expect(stuck).toBe(1)
  })
})

describe('a client under load', () => {
  it('batches a thousand requests into a few socket writes on one connection', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    await cluster.settle(client.put('k', 'v'))
    const leader = cluster.member('a:1')
    const before = leader.pieces
    let peak = 0
    leader.script = () => {
      peak = Math.max(peak, leader.requests.length)
      return { answerAfterMs: 20 }
    }
    const answers = await cluster.settle(Promise.all(Array.from({ length: 1000 }, (_, at) => client.append('all', `${at},`))))
    expect(new Set(answers.map((answer) => answer.revision)).size).toBe(1000)
    expect(leader.connectionsSeen).toBe(1)
    expect(leader.pieces - before).toBeLessThanOrEqual(3)
    expect(cluster.value('all')?.split(',').length).toBe(1001)
  })

  it('limits requests in flight, and rejects excess calls with OVERLOADED', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client({ maxInFlight: 10, maxCalls: 30, maxCallBytes: 10_000 })
    await cluster.settle(client.put('k', 'v'))
    let inFlight = 0
    let peak = 0
    cluster.member('a:1').script = () => {
      inFlight += 1
      peak = Math.max(peak, inFlight)
      cluster.clock.setTimer(50, () => {
        inFlight--
      })
      return { answerAfterMs: 50 }
    }
    const outcomes = await cluster.settle(Promise.all(Array.from({ length: 40 }, () => cluster.outcome(client.append('k', 'v')))))
    expect(outcomes.filter((outcome) => outcome === 'OVERLOADED refused').length).toBe(10)
    expect(peak).toBe(10)
    const big = await cluster.settle(
      Promise.all([client.put('k', 'v'.repeat(6000)), client.put('k', 'v'.repeat(6000))].map((put) => cluster.outcome(put))),
    )
    expect(big[1]).toBe('OVERLOADED refused')
    await cluster.settle(client.put('k', 'v'.repeat(6000)))
  })

  it("respects the server's in-flight limit", async () => {
    const cluster = new ScriptedCluster()
    const leader = cluster.member('a:1')
    leader.welcome = { maxInFlight: 3 }
    const client = cluster.client()
    let inFlight = 0
    let peak = 0
    leader.script = () => {
      inFlight += 1
      peak = Math.max(peak, inFlight)
      cluster.clock.setTimer(10, () => {
        inFlight--
      })
      return { answerAfterMs: 10 }
    }
    await cluster.settle(Promise.all(Array.from({ length: 50 }, (_, at) => client.append(`k${at}`, 'v'))))
    expect(peak).toBe(3)
    expect(stats(cluster).keys).toBe(50)
  })
})

describe('a full disk', () => {
  const refuse = new BalsaError('NO_SPACE', 'the disk is full')

  /** Creates a cluster whose leader refuses puts and transactions with NO_SPACE for `fullMs`, and serves all other requests. */
  async function filled(fullMs: number) {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    await cluster.settle(client.put('old', 'v'))
    const lease = await cluster.settle(client.grantLease(60_000))
    const untilMs = cluster.clock.now() + fullMs
    cluster.member('a:1').script = (request) => (/put|txn/.test(kindOf(request)) && cluster.clock.now() < untilMs ? { refuse } : 'serve')
    return { cluster, client, lease }
  }

  it('does not keep deletes and revocations waiting behind puts refused with NO_SPACE', async () => {
    const { cluster, client, lease } = await filled(Infinity)
    const puts = () => Array.from({ length: 50 }, () => client.put('new', 'v').catch((error: BalsaError) => error.code))
    const first = puts()
    await cluster.settle(client.get('old'))
    const [deleted, second, revoked] = [client.delete('old'), puts(), client.revokeLease(lease.id)]
    await cluster.settle(Promise.all([deleted, revoked]))
    expect(new Set(await cluster.settle(Promise.all([...first, ...second])))).toEqual(new Set(['NO_SPACE']))
    expect([cluster.value('old'), cluster.value('new')]).toEqual([null, null])
  })

  it('does not keep them waiting behind updates either', async () => {
    const { cluster, client, lease } = await filled(Infinity)
    const pair = () => [client.update('old', () => 'a'), client.put('old', 'b')]
    const codes = [...pair(), ...pair(), ...pair()].map((call) => call.catch((error: BalsaError) => error.code))
    await cluster.settle(Promise.all([client.delete('old'), client.revokeLease(lease.id)]))
    expect([new Set(await cluster.settle(Promise.all(codes))), cluster.value('old')]).toEqual([new Set(['NO_SPACE']), null])
  })

  it.each(['put', 'update'])('fails a refused %s for a read that waits for it, at once if the disk has stayed full', async (kind) => {
    const { cluster, client } = await filled(Infinity)
    const list = async () => {
      const startMs = cluster.clock.now()
      const write = (key: string) => (kind === 'put' ? client.put(key, '') : client.update(key, () => ''))
      const codes = ['items/1', 'items/2'].map((key) => write(key).catch((error: BalsaError) => error.code))
      const [{ count }, ...failures] = await cluster.settle(Promise.all([client.range({ prefix: 'items/' }), ...codes]))
      expect([count, failures]).toEqual([0, ['NO_SPACE', 'NO_SPACE']])
      return cluster.clock.now() - startMs
    }
    expect(await list()).toBeLessThan(3000)
    await cluster.clock.advanceAsync(5000)
    expect(await list()).toBeLessThan(50)
  })

  it('keeps retrying the puts that a read does not wait for', async () => {
    const { cluster, client } = await filled(6000)
    const codes = ['a', 'b', 'c'].map((key) =>
      client.put(key, 'v').then(
        () => 'ok',
        (error: BalsaError) => error.code,
      ),
    )
    expect(await cluster.settle(Promise.all([...codes, client.get('b')]))).toEqual(['ok', 'NO_SPACE', 'ok', null])
  })

  it('fails no put for a read during a leadership transfer, also if the disk was full earlier', async () => {
    const { cluster, client } = await filled(4000)
    await cluster.settle(client.put('new', '1'))
    await cluster.clock.advanceAsync(5000)
    const untilMs = cluster.clock.now() + 1000
    cluster.member('a:1').script = (request) => (/put/.test(kindOf(request)) && cluster.clock.now() < untilMs ? { refuse } : 'serve')
    const [, entry] = await cluster.settle(Promise.all([client.put('new', '2'), client.get('new')]))
    expect(entry?.text()).toBe('2')
  })

  it.each(['get', 'delete'] as const)('fails no put for a %s during a transfer, if its last put failed long ago', async (kind) => {
    const { cluster, client } = await filled(Infinity)
    await expect(cluster.settle(Promise.all([client.put('new', '1'), client.get('new')]))).rejects.toMatchObject({ code: 'NO_SPACE' })
    await cluster.clock.advanceAsync(15_000)
    const untilMs = cluster.clock.now() + 1000
    cluster.member('a:1').script = (request) => (/put/.test(kindOf(request)) && cluster.clock.now() < untilMs ? { refuse } : 'serve')
    await cluster.settle(Promise.all([client.put('new', '2'), client.put('old', '2'), client[kind]('old')]))
    expect(cluster.value('new')).toBe('2')
  })

  it.each([
    { returned: undefined, updates: 1, expected: 'ok' },
    { returned: undefined, updates: 3, expected: 'ok' },
    { returned: 'w', updates: 3, expected: 'NO_SPACE' },
  ])('fails a put for a read behind updates of another key only if they write: %o', async ({ returned, updates, expected }) => {
    const { cluster, client } = await filled(6000)
    const put = client.put('new', 'v').then(
      () => 'ok',
      (error: BalsaError) => error.code,
    )
    await cluster.clock.advanceAsync(3000)
    const updated = Promise.allSettled(Array.from({ length: updates }, () => client.update('old', () => returned)))
    const [code, entry] = await cluster.settle(Promise.all([put, client.get('old'), updated]))
    expect([code, entry?.text()]).toEqual([expected, 'v'])
  })

  it('names the full disk as the cause when the puts of a batch reach their deadline', async () => {
    const { cluster, client } = await filled(Infinity)
    cluster.member('a:1').script = () => ({ refuse })
    const puts = Array.from({ length: 20 }, (_, at) => client.put(`k${at}`, 'v', { deadlineMs: 1500 }).then(String, String))
    const [, ...ofBatch] = await cluster.settle(Promise.all(puts))
    expect(ofBatch.filter((message) => !message.includes('NO_SPACE'))).toEqual([])
  })

  it('keeps retrying an update if only puts wait for it', async () => {
    const { cluster, client } = await filled(6000)
    await cluster.settle(Promise.all([client.update('new', () => '1'), client.put('new', '2')]))
    expect(cluster.value('new')).toBe('2')
  })

  it('fails no put if NO_SPACE lasts only as long as a leadership transfer', async () => {
    const { cluster, client } = await filled(1000)
    await cluster.settle(Promise.all([client.put('new', 'v'), client.delete('old')]))
    expect([cluster.value('old'), cluster.value('new')]).toEqual([null, 'v'])
  })

  it('keeps retrying puts on a full disk if no delete is queued behind them', async () => {
    const { cluster, client } = await filled(6000)
    await cluster.settle(Promise.all([client.put('new', '1'), client.put('new', '2')]))
    expect(cluster.value('new')).toBe('2')
  })
})
