/** The options that each call accepts. Ignoring a misspelt option could turn a conditional write into an unconditional one. */
import { checkOptions, type OptionKind, type OptionKinds } from '@balsa/util/internal'
import type { CampaignOptions, LeadOptions, LockOptions } from '../../libraries/coordination/types.js'
import type { GetManyOptions, IncrementOptions, PageOptions, UpdateOptions, WindowOptions } from '../store.js'
import type {
  CallOptions,
  CompareOptions,
  DeleteOptions,
  EntriesOptions,
  GetOptions,
  GrantOptions,
  LeaseInfoOptions,
  Operation,
  PutOptions,
  RangeOptions,
  RangeSelection,
  ReadOptions,
  StartWatchOptions,
  Transaction,
  WatchOptions,
  WriteOptions,
} from '../store-types.js'
import type { MirrorOptions } from '../../libraries/mirror/types.js'

const CALL: OptionKinds<CallOptions> = { signal: 'signal', deadlineMs: 'number' }
const READ: OptionKinds<ReadOptions> = { ...CALL, consistency: 'string', maxStaleMs: 'number' }
const WRITE: OptionKinds<WriteOptions> = { ...CALL, fence: 'object' }
const SELECTED: OptionKinds<RangeSelection> = {
  revision: 'number',
  limit: 'number',
  order: 'string',
  sortBy: 'string',
  keysOnly: 'boolean',
  countOnly: 'boolean',
  minModRevision: 'number',
  maxModRevision: 'number',
  minCreateRevision: 'number',
  maxCreateRevision: 'number',
}
const { sortBy: _, countOnly: __, ...ENTRIES } = SELECTED
const PUT: OptionKinds<PutOptions> = {
  ...WRITE,
  ttlMs: 'number',
  lease: 'bigint',
  keepLease: 'boolean',
  ifAbsent: 'boolean',
  ifModRevision: 'number',
  previous: 'boolean',
}
const WATCH: OptionKinds<WatchOptions> = {
  signal: 'signal',
  fromRevision: 'number',
  previous: 'boolean',
  only: 'string',
  progress: 'boolean',
}
const CAMPAIGN: OptionKinds<CampaignOptions> = { ...CALL, ttlMs: 'number', waitMs: 'number' }

const OPTIONS = {
  get: { ...READ, revision: 'number' } satisfies OptionKinds<GetOptions>,
  range: { ...READ, ...SELECTED } satisfies OptionKinds<RangeOptions>,
  entries: { ...READ, ...ENTRIES } satisfies OptionKinds<EntriesOptions>,
  put: PUT,
  append: WRITE,
  touch: WRITE,
  increment: { ...CALL, ttlMs: 'number' } satisfies OptionKinds<IncrementOptions>,
  'increment with windowMs': { ...CALL, windowMs: 'number' } satisfies OptionKinds<WindowOptions>,
  getWithTtl: CALL,
  page: { ...CALL, limit: 'number', after: 'string', order: 'string', revision: 'number' } satisfies OptionKinds<PageOptions>,
  publish: CALL,
  subscribe: CALL,
  update: { ...WRITE, ttlMs: 'number' } satisfies OptionKinds<UpdateOptions>,
  updateMany: { ...WRITE, ttlMs: 'number' } satisfies OptionKinds<UpdateOptions>,
  getMany: { ...CALL, revision: 'number' } satisfies OptionKinds<GetManyOptions>,
  delete: { ...WRITE, previous: 'boolean' } satisfies OptionKinds<DeleteOptions>,
  compareAndPut: CALL,
  'compareAndPut, expected': { modRevision: 'number', value: 'any' } satisfies OptionKinds<CompareOptions>,
  transaction: CALL,
  compact: CALL,
  grantLease: { ...CALL, id: 'bigint' } satisfies OptionKinds<GrantOptions>,
  revokeLease: CALL,
  keepLeaseAlive: CALL,
  leaseInfo: { ...READ, keys: 'boolean' } satisfies OptionKinds<LeaseInfoOptions>,
  leases: READ,
  watch: WATCH,
  startWatch: { ...WATCH, ...CALL } satisfies OptionKinds<StartWatchOptions>,
  mirror: { ...CALL, maxStaleMs: 'number', maxBytes: 'number' } satisfies OptionKinds<MirrorOptions>,
  sync: CALL,
  lock: { ...CAMPAIGN, value: 'any' } satisfies OptionKinds<LockOptions>,
  campaign: CAMPAIGN,
  leader: READ,
  observe: { signal: 'signal' },
  lead: { signal: 'signal', ttlMs: 'number', value: 'any' } satisfies OptionKinds<LeadOptions>,
  status: { ...CALL, endpoint: 'string' },
  admin: CALL,
} as const

export type CallName = keyof typeof OPTIONS

/** Throws INVALID for an unknown option or a value of the wrong type. */
export const checkCall = (call: CallName, options: object): void => checkOptions(call, options, OPTIONS[call])

const TRANSACTION: OptionKinds<Transaction> = { compare: 'any', success: 'any', failure: 'any' }
const COMMON = { type: 'any', key: 'any' } as const
const OPERATIONS: Readonly<Record<Operation['type'], Readonly<Record<string, OptionKind>>>> = {
  range: { ...COMMON, ...SELECTED },
  put: { ...COMMON, value: 'any', lease: 'any', ttlMs: 'number', previous: 'boolean' },
  append: { ...COMMON, value: 'any' },
  delete: { ...COMMON, previous: 'boolean' },
  transaction: { type: 'any', ...TRANSACTION },
}

export const checkTransaction = (transaction: Transaction): void => checkOptions('transaction', transaction, TRANSACTION)

/** Checks the options of one transaction operation. Skips the check if the operation's type is unknown. */
export function checkOperation(operation: Operation): void {
  const { type } = operation
  if (Object.hasOwn(OPERATIONS, type)) checkOptions(`${type} in a transaction`, operation, OPERATIONS[type])
}
