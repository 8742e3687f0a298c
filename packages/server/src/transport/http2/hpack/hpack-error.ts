/** A header block could not be decoded. The two dynamic tables are then out of sync, so the connection must end (RFC 9113 4.3). */
export class HpackError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'HpackError'
  }
}
