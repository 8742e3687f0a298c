import { aloneAfterMs } from '@balsa/host/internal'
import { asIndex, asMemberId, foundingConfiguration, type MemberId } from '@balsa/raft'
import { ZERO_INDEX } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { parseConfig } from '../config/config.js'

const options = (address: string) =>
  parseConfig(['--name=n1', `--initial-cluster=n1=${address}`, `--listen-peer-urls=${address}`, '--insecure'], {})
const directory = ({ members }: ReturnType<typeof options>, lastIndex = ZERO_INDEX) => ({
  recovered: { baseConfiguration: foundingConfiguration(members), configurations: [], lastIndex } as never,
})
const met = (...others: readonly MemberId[]) => ({
  hasOthersThan: (members: readonly MemberId[]) => others.some((id) => !members.includes(id)),
})

describe('a member that is the only one in its configuration', () => {
  const reachable = '10.0.0.1:2380'
  const bootstrapped = directory(options(`http://${reachable}`))

  it('makes a sole member wait for former peers before it leads, but only while its log is empty', () => {
    expect(aloneAfterMs(bootstrapped, met(), true)).toBeGreaterThan(2000)
    expect(aloneAfterMs(directory(options(`http://${reachable}`), asIndex(1)), met(), true)).toBe(0)
  })

  it('does not make a sole member wait if its cluster cannot have grown', () => {
    expect(aloneAfterMs(bootstrapped, met(), false)).toBe(0)
  })

  it('makes a sole member wait even on loopback if it has met a peer that is not in its configuration', () => {
    const local = options('http://127.0.0.1:2380')
    const log = directory(local, asIndex(9))
    expect(aloneAfterMs(log, met(asMemberId(7)), false)).toBeGreaterThan(2000)
    expect(aloneAfterMs(log, met(local.memberId), false)).toBe(0)
  })
})
