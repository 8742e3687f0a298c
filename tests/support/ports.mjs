// @ts-check
/** Picks free loopback ports for members. Unit tests import this file as `test-ports`. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

export const HOST = '127.0.0.1'

/**
 * Returns a free port, and never the same one twice. It stays below the ephemeral range, because there any outgoing connection could
 * take the port of a member that is briefly down.
 * @param {number} [wanted] used if it is free
 * @returns {Promise<number>}
 */
export async function pickPort(wanted) {
  for (let attempt = 0; attempt < 1_000; attempt++) {
    const port = attempt === 0 && wanted !== undefined ? wanted : 12_000 + Math.floor(Math.random() * 18_000)
    if ((await reserve(port)) && (await isFree(port))) return port
  }
  throw new Error(`no free port on ${HOST}`)
}

/** Picks a member's peer and client ports. */
export const pickPorts = async () => ({ peer: await pickPort(), client: await pickPort() })

/** @param {number} count @returns {Promise<readonly number[]>} */
export const freePorts = (count) => Promise.all(Array.from({ length: count }, () => pickPort()))

/**
 * Listens on a port that this process has just closed, as `pickPort` does. If a test in another thread is starting a process, the child
 * keeps the closed socket open between fork and exec, so this retries for about a second.
 * @param {import('node:net').Server} server @param {number} port
 */
export async function listenOn(server, port) {
  for (let attempt = 0; ; attempt++) {
    try {
      await once(server.listen(port, HOST), 'listening')
      return
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'EADDRINUSE' || attempt === 50) throw error
      await sleep(20)
    }
  }
}

/**
 * Reserves a TCP port, so that no parallel test picks it while its member is down. The reservation is a bound UDP port of the same number,
 * which lasts until this thread ends.
 * @param {number} port @returns {Promise<boolean>}
 */
function reserve(port) {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref()
    socket.once('error', () => socket.close(() => resolve(false)))
    socket.bind(port, HOST, () => resolve(true))
  })
}

/** @param {number} port @returns {Promise<boolean>} */
function isFree(port) {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, HOST, () => server.close(() => resolve(true)))
  })
}
