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
    expect(aloneAfterMs(bootstrapped, met(), reachable)).toBeGreaterThan(2000)
    expect(aloneAfterMs(directory(options(`http://${reachable}`), asIndex(1)), met(), reachable)).toBe(0)
  })

  it.each(['127.0.0.1:2380', 'localhost:2380', '[::1]:2380'])('does not make a sole member wait at the local address %s', (address) => {
    expect(aloneAfterMs(bootstrapped, met(), address)).toBe(0)
  })

  it('makes a sole member wait even on loopback if it has met a peer that is not in its configuration', () => {
    const local = options('http://127.0.0.1:2380')
    const log = directory(local, asIndex(9))
    expect(aloneAfterMs(log, met(asMemberId(7)), '127.0.0.1:2380')).toBeGreaterThan(2000)
    expect(aloneAfterMs(log, met(local.memberId), '127.0.0.1:2380')).toBe(0)
  })
})
