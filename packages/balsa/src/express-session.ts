export { ExpressSessionStore, type ExpressSessionStoreOptions, type SessionStoreOptions } from '@balsa/adapters/internal/express-session'
