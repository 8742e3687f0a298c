/**
 * gRPC for Go sends a ping after each response, to size its flow-control window, and no call waits for the acknowledgement. A write of its
 * own would delay a sequential client's next request and wake that client once more. So the acknowledgement waits for the connection's next
 * frames, or its next tick. It still precedes all later frames, as RFC 9113 6.7 asks.
 */
import type { ByteOutput } from './byte-output.js'
import { Flag, FrameType } from './frames.js'

const ACKNOWLEDGEMENT = Uint8Array.of(0, 0, 8, FrameType.PING, Flag.ACK, 0, 0, 0, 0, 2, 4, 16, 16, 9, 14, 7, 7)

export const holdsOnlyProbeAck = ({ bytes, length }: ByteOutput): boolean =>
  length === ACKNOWLEDGEMENT.length && ACKNOWLEDGEMENT.every((byte, at) => byte === bytes[at])
