/** The status codes with which a gRPC call ends. */
export const GrpcCode = {
  /** The call succeeded. */
  OK: 0,
  /** The caller cancelled the call. */
  CANCELLED: 1,
  /** An error that has no other code. */
  UNKNOWN: 2,
  /** The request is invalid regardless of the server's state. */
  INVALID_ARGUMENT: 3,
  /** The deadline passed. A write may still have been applied. */
  DEADLINE_EXCEEDED: 4,
  /** Something that the request names does not exist. */
  NOT_FOUND: 5,
  /** Something that the request would create already exists. */
  ALREADY_EXISTS: 6,
  /** The user may not make this call. */
  PERMISSION_DENIED: 7,
  /** A quota or size limit was reached. */
  RESOURCE_EXHAUSTED: 8,
  /** The server's state does not allow the call. */
  FAILED_PRECONDITION: 9,
  /** The call conflicted with another. */
  ABORTED: 10,
  /** A value, such as a revision, is outside the available range. */
  OUT_OF_RANGE: 11,
  /** The server does not have this method. */
  UNIMPLEMENTED: 12,
  /** The server or the protocol failed. */
  INTERNAL: 13,
  /** The server cannot serve the call now. */
  UNAVAILABLE: 14,
  /** Data is corrupt or lost. */
  DATA_LOSS: 15,
  /** The credentials are missing or invalid. */
  UNAUTHENTICATED: 16,
} as const
export type GrpcCode = (typeof GrpcCode)[keyof typeof GrpcCode]
