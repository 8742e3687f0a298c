import type { MessagePort } from 'node:worker_threads'
import type { Logger } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import type { Member } from '@balsa/server'
import { manage } from './management.js'
import { type HostedMember, hostMember } from './shared/member-host.js'
import { startMember } from './start-member.js'
import { type FromMember, noChecksum, portConnection, readPort, type ThreadCall, type ToMember, toPlain } from './thread-protocol.js'

/** Runs one member, driven by the application's messages on the `control` port. */
export function serveMember(control: MessagePort): void {
  const opening = new AbortController()
  const send = (message: FromMember): void => control.postMessage(message)
  const log = (level: keyof Logger) => (fields: object, message: string) => send({ type: 'log', level, fields, message })
  const onLocked = (error: unknown): void => send({ type: 'locked', error: toPlain(error) })
  let member: Member | null = null
  let hosted: HostedMember | undefined

  async function run(call: ThreadCall): Promise<unknown> {
    if (call.type === 'close') return (hosted ?? member)?.close()
    if (call.type === 'manage') {
      invariant(member !== null, 'management calls arrive only after the member has opened')
      return manage(member, call.request)
    }
    const logger = call.logs ? { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') } : undefined
    const context = { signal: opening.signal, logger, warn: (message: string) => send({ type: 'warning', message }) }
    const { settings } = call
    if (settings.opener !== undefined) hosted = await hostMember(settings, settings.opener, { ...context, onLocked })
    member = hosted?.member ?? (await startMember(settings, context))
    void member.stopped.then((error) => {
      send({ type: 'stopped', error: error === null ? null : toPlain(error) })
      // End the open watches, which would otherwise not notice the stop.
      member?.service.native.drain()
    })
    return hosted?.socketName ?? ''
  }

  function accept(port: MessagePort): void {
    if (member === null || member.service.native.draining) return port.close()
    readPort(port, member.service.accept(portConnection(port), { trusted: true, forwarding: 'always', crc32: noChecksum }))
  }

  control.on('message', (message: ToMember) => {
    if (message.type === 'abort') return opening.abort()
    if (message.type === 'connect') return accept(message.port)
    const { id } = message
    run(message).then(
      (result) => send({ type: 'result', id, result }),
      (error: unknown) => send({ type: 'error', id, error: toPlain(error) }),
    )
  })
}
