export {
  createAdapter,
  createEmitter,
  type SocketAdapter,
  type SocketAdapterOptions,
  type SocketEmitter,
  type SocketEmitterOptions,
} from '@balsa/adapters/internal/socket-io'
