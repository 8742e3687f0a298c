export {
  type FastifyRateLimitStore,
  fastifyRateLimitStore,
  type RateLimitStoreOptions,
  type RateLimitWindow,
} from '@balsa/adapters/internal/fastify-rate-limit'
