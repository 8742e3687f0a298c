export { KeyvBalsa, type KeyvBalsaOptions } from '@balsa/adapters/internal/keyv'
