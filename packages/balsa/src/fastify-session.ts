export { FastifySessionStore, type SessionStoreOptions, type StoredSession } from '@balsa/adapters/internal/fastify-session'
