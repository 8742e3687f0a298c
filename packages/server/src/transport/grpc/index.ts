export { GrpcCode } from './status.js'

export * from './deprecated.js'
