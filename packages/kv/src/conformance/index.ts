export * from './backend.js'
export * from './key-value-store.js'
export { type DailyCallCase, dailyCallConformance } from './daily-calls.js'
