export { formatId } from './base/ids.js'
export type { Logger } from './base/logger.js'
export { VERSION } from './base/version.js'
export type { MemberOptions } from './member/member-options.js'
export { Member } from './member/member.js'
export type { Readiness } from '@balsa/service'

export * from './deprecated.js'
