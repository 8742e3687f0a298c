const UNRECORDED = /^(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{16,}|\d{10,})$/i

/** Whether release 0.4.0 left this key of `initial` out of its schemas. Such a schema cannot tell whether the key is new. */
export const wasUnrecorded = (key: string): boolean => UNRECORDED.test(key)
