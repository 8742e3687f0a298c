import { NodeService, type VerifyResponseInit } from '@balsa/proto/balsa-v1'
import { BalsaError } from '@balsa/raft'
import { type Endpoint, serverStream, type Sink } from '../etcd/endpoint.js'
import type { EtcdMember } from '../etcd/member.js'
import { rethrow } from './errors.js'

const PROGRESS_INTERVAL_MS = 500

/** balsa.v1.Node/Verify: verifies this member's data file and streams the progress. */
export const verifyEndpoint = (member: EtcdMember): Endpoint =>
  serverStream(NodeService.methods.Verify, (_request, sink) => verify(member, sink).catch(rethrow))

async function verify({ clock, disk }: EtcdMember, sink: Sink<VerifyResponseInit>): Promise<void> {
  let sentAtMs = clock.now()
  try {
    await disk.verify?.((verifiedBytes, totalBytes) => {
      if (sink.cancelled !== null) throw new BalsaError('ABORTED', 'the client cancelled the verification')
      if (clock.now() < sentAtMs + PROGRESS_INTERVAL_MS) return
      sentAtMs = clock.now()
      sink.send({ verifiedBytes, totalBytes })
    })
    sink.send({ done: true })
  } catch (error) {
    if (!(error instanceof BalsaError) || error.code !== 'CORRUPT') throw error
    sink.send({ done: true, corruption: error.message })
  }
}
