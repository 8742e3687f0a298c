import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Member } from '@balsa/server'
import { parseConfig } from '@balsa/server/internal'
import { freePorts } from 'test-ports'
import { Gateway } from './gateway.js'

/** Starts a single-member cluster in this process, and returns a gateway to it. */
export async function startMember() {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-console-'))
  const [peer, client] = await freePorts(2)
  const flags = [`--listen-peer-urls=127.0.0.1:${peer}`, `--listen-client-urls=127.0.0.1:${client}`]
  const member = await Member.start(parseConfig(['--name=n1', `--data-dir=${directory}`, ...flags], {}))
  await member.whenReady()
  return {
    gateway: new Gateway(`http://${member.clientAddress}/`),
    close: async () => {
      await member.close()
      await rm(directory, { recursive: true, force: true })
    },
  }
}
