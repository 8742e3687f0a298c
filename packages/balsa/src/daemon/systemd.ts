/** The readiness notification of a systemd unit with `Type=notify`; see sd_notify(3). */
import type { Logger } from '@balsa/raft/internal'
import { messageOf } from '@balsa/util/internal'

/** Tells systemd that the member is ready. Does nothing outside systemd, and never rejects. */
export async function notifyReady(socketPath: string | undefined, logger: Pick<Logger, 'warn'>): Promise<void> {
  if (socketPath === undefined || socketPath === '') return
  try {
    await sendReady(socketPath)
  } catch (error) {
    logger.warn({ socket: socketPath, error: messageOf(error) }, 'cannot notify systemd of readiness: use Type=exec in the unit')
  }
}

/** Sends READY=1 with an addon, as Node.js has no Unix datagram sockets. By default systemd accepts it only from the main process. */
async function sendReady(socketPath: string): Promise<void> {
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
