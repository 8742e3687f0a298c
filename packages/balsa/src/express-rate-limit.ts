export {
  type ClientHits,
  ExpressRateLimitStore,
  type ExpressRateLimitStoreOptions,
  type RateLimitStoreOptions,
} from '@balsa/adapters/internal/express-rate-limit'
