/** The key of the method that stops a replica with a fatal error. It is a symbol so that the method stays out of the public API. */
export const FAIL: unique symbol = Symbol('fail')
