export * from './deprecated.js'
