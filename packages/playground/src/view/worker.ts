/** The worker's entry point. The page sends a request only after the previous response. */
import type { Request } from '../protocol.js'
import { Player } from '../run/player.js'

// The player posts a message to itself to let pending promise callbacks run. Unlike a timer, a message has no minimum delay.
const channel = new MessageChannel()
const player = new Player((then) => {
  channel.port1.onmessage = then
  channel.port2.postMessage(null)
})

addEventListener('message', ({ data }: MessageEvent<Request>) => {
  player.handle(data).then((response) => postMessage(response), reportError)
})
