/**
 * Limits of the replicated data model. They decide what a command does, so they are part of the command format: every member must have the
 * same ones, and a change of any of them needs a new cluster version (see cluster-version.ts).
 */

/**
 * Most compares, and most operations of one branch, that are taken unless somebody has set another limit; nested transactions share it. No
 * command is judged by it: members may differ.
 */
export const DEFAULT_TXN_OPERATIONS = 128

/** The length of the longest key, in bytes. */
export const MAX_KEY_BYTES = 8 * 1024
/** The default limit on the keys and values of one write, in bytes. It is the same as etcd's. */
export const MAX_REQUEST_BYTES = 1536 * 1024
/** Longest command as it goes into the log: what a replica must accept at least. */
export const MAX_COMMAND_BYTES: number = MAX_REQUEST_BYTES + 256
/** Longest value that appends may build, in bytes. */
export const MAX_VALUE_BYTES = 1536 * 1024

/** From cluster version 2, the highest values that an operator can set in place of MAX_REQUEST_BYTES and MAX_TXN_OPERATIONS. */
export const LARGE_REQUEST_BYTES: number = 10 * 1024 * 1024
export const LARGE_TXN_OPERATIONS = 16_384
/**
 * From cluster version 2, the response limit of a write that has no session, such as every write of an etcd client. Each returned entry
 * also counts ENTRY_HEAP_BYTES.
 */
export const LARGE_TXN_ANSWER_BYTES: number = 20 * 1024 * 1024
/** Roughly the heap that an entry or an operation's response takes besides its key. */
export const ENTRY_HEAP_BYTES = 320
/** From cluster version 2: the memory of a sorted range in a write, and of the transaction responses that all sessions keep. */
export const MAX_WRITE_SORT_BYTES: number = 48 * 1024 * 1024
export const MAX_KEPT_RESPONSE_BYTES: number = 48 * 1024 * 1024
/** From cluster version 2, the keys and values that one revision may delete. They stay in memory, off the heap, until it is durable. */
export const MAX_DELETED_BYTES: number = 1024 * 1024 * 1024

/** An answer of entries that goes over a network is cut behind the one that brings it to so many bytes. */
export const MAX_PAGE_BYTES: number = 1024 * 1024

/** Most sessions at a time; one more ends the longest idle one of the user who has most. */
export const MAX_SESSIONS = 10_000
/** Most answers that one session keeps for requests whose answers its client has not confirmed. */
export const MAX_SESSION_RESULTS = 4096
/** Most such answers in all sessions together, so that memory stays bounded whatever clients do; one more ends a session with many. */
export const MAX_RESULTS = 400_000
/** Sessions end after this much idle cluster time at the earliest and at the latest, whatever their client asks for. */
export const MIN_SESSION_TTL_MS = 1000
export const MAX_SESSION_TTL_MS = 24 * 60 * 60 * 1000
/** Bytes of the number that a client draws to recognise its own repeated openSession. */
export const CLIENT_NONCE_BYTES = 16

/**
 * Most compares and operations of a transaction, on all branches and together with those nested in it: what is written twice is looked for
 * among all of them, and all are done in one turn.
 */
export const MAX_TXN_OPERATIONS = 1024
export const MAX_TXN_DEPTH = 16
/** Most bytes that a transaction may answer. One that might answer more is refused before it changes anything. */
export const MAX_TXN_ANSWER_BYTES = 1536 * 1024
/** The same of one that only reads, which is answered by one member and not kept. */
export const MAX_READING_BYTES: number = 512 * 1024 * 1024
/**
 * Most memory that a sorted range of a transaction that writes may hold: it is taken on every member, and again whenever one of them starts
 * and finds the command in its log.
 */
export const MAX_SORT_BYTES: number = 512 * 1024 * 1024
/**
 * Most keys that one command may delete. Each takes some hundred bytes of memory, and its old value, until all of it is durable: on every
 * member, and again whenever one of them starts and finds the command in its log.
 */
export const MAX_DELETED_KEYS = 1_000_000
/**
 * What the conditions and ranges of a transaction that writes may look at, beside everything once: bytes of values, and so many for each
 * key. All other writes wait for it: on every member, and again whenever one of them starts and finds the command in its log.
 */
export const MAX_SEEN_BYTES: number = 1024 * 1024 * 1024
export const SEEN_KEY_BYTES = 1024
/** The same for each key that is only counted. */
export const COUNTED_KEY_BYTES = 32
/** Longest answer that a session keeps for repetitions of its request; of longer ones it keeps that the request was done. */
export const MAX_KEPT_ANSWER_BYTES = 16 * 1024

/** Leases end after this much cluster time without renewal at the earliest and at the latest, whatever is asked for. */
export const MIN_LEASE_TTL_MS = 1000
export const MAX_LEASE_TTL_MS = 9_000_000_000_000
/** Overdue leases that one command ends at most, before its own effect. */
export const LEASES_ENDED_PER_COMMAND = 16
/**
 * A command that has deleted this many keys of overdue leases starts on no further lease. At cluster version 1 it is also the most keys
 * of one lease that a command deletes.
 */
export const LEASE_KEYS_ENDED_PER_COMMAND = 256
/** So do those behind the key with which so many bytes of keys and values have vanished. */
export const LEASE_BYTES_ENDED_PER_COMMAND: number = 4 * 1024 * 1024
/**
 * Where there are users: who attaches a key to a lease, or revokes it, must have the right to write all of its keys. One with more of them
 * is for root alone. Applies at cluster version 1 only.
 */
export const MAX_GUARDED_LEASE_KEYS = 4096
/** Leases, or keys of a lease, in one answer at most. */
export const MAX_LEASE_PAGE = 4096
/** Compacted blocks of the history that one command removes at most, and one `advance`; a block has up to 32 events. */
export const SWEPT_BLOCKS_PER_COMMAND = 16
export const SWEPT_BLOCKS_PER_ADVANCE = 128
/** A block of one event may have a large value, which may have to be read. */
export const SWEPT_BYTES_AT_ONCE: number = 2 * 1024 * 1024

/** After a restart of the whole cluster, a live lease lasts at least this long, or its TTL if that is shorter: clients must reconnect. */
export const LEASE_GRACE_MS = 30_000

/** The highest revision that a bump may reach. It leaves 2^52 writes before revisions stop being safe integers. */
export const MAX_BUMPED_REVISION: number = 2 ** 52

/** The default size limit of the history on disk, from cluster version 2. */
export const DEFAULT_HISTORY_BYTES: number = 2 * 1024 ** 3
/** At cluster version 1, the history is compacted when it exceeds either of these limits. */
export const MAX_HISTORY_REVISIONS = 100_000
export const MAX_HISTORY_BYTES = 64 * 1024 * 1024
/** Beyond this the usual sweeps have fallen behind, and no command may let the history grow. */
export const OVERRUN_HISTORY_BYTES: number = 1.25 * MAX_HISTORY_BYTES
