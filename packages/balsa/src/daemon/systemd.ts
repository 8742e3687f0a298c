/** The readiness notification of a systemd unit with `Type=notify`; see sd_notify(3). */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { messageOf } from '@balsa/raft'
import type { Logger } from '@balsa/server'

/** Does nothing outside systemd. Never rejects. */
export async function notifyReady(socketPath: string | undefined, logger: Pick<Logger, 'warn'>): Promise<void> {
  if (socketPath === undefined || socketPath === '') return
  try {
    await sendDirectly(socketPath).catch(() => sendThroughHelper(socketPath))
  } catch (error) {
    logger.warn({ socket: socketPath, error: messageOf(error) }, 'cannot notify systemd of readiness: use Type=exec in the unit')
  }
}

/** By default systemd accepts the message only from the main process, and Node.js has no Unix datagram sockets of its own. */
async function sendDirectly(socketPath: string): Promise<void> {
  const { DgramSocket } = await import('node-unix-socket')
  const socket = new DgramSocket()
  const message = Buffer.from('READY=1')
  try {
    await new Promise<void>((resolve, reject) => {
      socket.on('error', reject)
      socket.sendTo(message, 0, message.length, socketPath, (error) => (error ? reject(error) : resolve()))
    })
  } finally {
    socket.close()
  }
}

/** For abstract sockets and platforms without the addon. Unless the member runs as root, the unit needs `NotifyAccess=all`. */
async function sendThroughHelper(socketPath: string): Promise<void> {
  await promisify(execFile)('systemd-notify', ['--ready'], { env: { ...process.env, NOTIFY_SOCKET: socketPath }, timeout: 10_000 })
}
