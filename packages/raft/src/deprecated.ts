/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ offAbort,
  /** @deprecated Internal. */ onAbort,
} from './base/abort-listeners.js'
export {
  /** @deprecated Internal. */ type PeerStatus,
  /** @deprecated Internal. */ RaftCore,
} from './core/core.js'
export {
  /** @deprecated Internal. */ type ChangeOutcome,
  /** @deprecated Internal. */ type CoreEvent,
  /** @deprecated Internal. */ type Effects,
  /** @deprecated Internal. */ type Input,
  /** @deprecated Internal. */ type InputType,
  /** @deprecated Internal. */ NO_EFFECTS,
  /** @deprecated Internal. */ type PersistEffect,
  /** @deprecated Internal. */ type Proposal,
  /** @deprecated Internal. */ type ProposalOutcome,
  /** @deprecated Internal. */ type ReadOutcome,
  /** @deprecated Internal. */ type RecoveredState,
  /** @deprecated Internal. */ type TransferOutcome,
} from './core/effects.js'
export {
  /** @deprecated Internal. */ type AppendEntries,
  /** @deprecated Internal. */ type AppendEntriesResponse,
  /** @deprecated Internal. */ type AppendRejection,
  /** @deprecated Internal. */ FIRST_UNCOUNTED_REQUEST,
  /** @deprecated Internal. */ type Freshness,
  /** @deprecated Internal. */ type Health,
  /** @deprecated Internal. */ type Heartbeat,
  /** @deprecated Internal. */ type HeartbeatResponse,
  /** @deprecated Internal. */ type InstallSnapshot,
  /** @deprecated Internal. */ type InstallSnapshotResponse,
  /** @deprecated Internal. */ type ReadIndexRequest,
  /** @deprecated Internal. */ type ReadIndexResponse,
  /** @deprecated Internal. */ type RequestVote,
  /** @deprecated Internal. */ type RequestVoteResponse,
  /** @deprecated Internal. */ type TimeoutNow,
} from './core/messages.js'
export {
  /** @deprecated Internal. */ DEFAULT_ELECTION_TIMEOUT_MS,
  /** @deprecated Internal. */ DEFAULT_HEARTBEAT_INTERVAL_MS,
} from './core/options.js'
export {
  /** @deprecated Internal. */ invariant,
  /** @deprecated Internal. */ messageOf,
  /** @deprecated Internal. */ shellWord,
  /** @deprecated Internal. */ unreachable,
} from './base/errors.js'
export {
  /** @deprecated Internal. */ Fifo,
} from './base/fifo.js'
export {
  /** @deprecated Internal. */ checkOptions,
  /** @deprecated Internal. */ type OptionKind,
  /** @deprecated Internal. */ type OptionKinds,
} from './base/given-options.js'
export {
  /** @deprecated Internal. */ decodeConfiguration,
  /** @deprecated Internal. */ type DumpedRecord,
  /** @deprecated Internal. */ dumpLog,
  /** @deprecated Internal. */ encodeConfiguration,
  /** @deprecated Internal. */ findIdentity,
  /** @deprecated Internal. */ foundFromState,
  /** @deprecated Internal. */ type FoundingState,
  /** @deprecated Internal. */ type FoundOptions,
  /** @deprecated Internal. */ IDENTITY_NAME,
  /** @deprecated Internal. */ IncarnationTable,
  /** @deprecated Internal. */ type IncarnationTableOptions,
  /** @deprecated Internal. */ type RefoundOptions,
  /** @deprecated Internal. */ refoundStore,
  /** @deprecated Internal. */ type SnapshotDescription,
  /** @deprecated Internal. */ type SnapshotStore,
  /** @deprecated Internal. */ type StoredIdentity,
  /** @deprecated Internal. */ type StoreOptions,
  /** @deprecated Internal. */ type StoreSurvey,
  /** @deprecated Internal. */ surveyStore,
} from './log/index.js'
export {
  /** @deprecated Internal. */ type Acceptor,
  /** @deprecated Internal. */ MemoryListener,
  /** @deprecated Internal. */ MemoryStreams,
  /** @deprecated Internal. */ type StreamConditions,
} from './testing/memory/memory-dialer.js'
export type {
  /** @deprecated Internal. */ FileSystemEvent,
} from './testing/memory/memory-file-system.js'
export {
  /** @deprecated Internal. */ CRASH_MODES,
} from './testing/memory/memory-file.js'
export {
  /** @deprecated Internal. */ type PacketFilter,
  /** @deprecated Internal. */ type PacketView,
  /** @deprecated Internal. */ PERFECT_NETWORK,
  /** @deprecated Internal. */ type TransportCounters,
} from './testing/memory/memory-transport.js'
export {
  /** @deprecated Internal. */ nearest,
} from './base/nearest.js'
export {
  /** @deprecated Internal. */ NumberMap,
} from './base/number-map.js'
export type {
  /** @deprecated Internal. */ Connection,
  /** @deprecated Internal. */ ConnectionHandlers,
  /** @deprecated Internal. */ Dialer,
} from './ports/connection.js'
export {
  /** @deprecated Internal. */ LANES,
} from './ports/transport.js'
export {
  /** @deprecated Internal. */ FIRST_WIDE_ID,
  /** @deprecated Internal. */ fromPublicId,
  /** @deprecated Internal. */ toPublicId,
} from './base/public-id.js'
export {
  /** @deprecated Internal. */ diagnoseStore,
  /** @deprecated Internal. */ type Diagnosis,
  /** @deprecated Internal. */ diskFullRefusal,
  /** @deprecated Internal. */ DiskSpace,
  /** @deprecated Internal. */ isDamage,
  /** @deprecated Internal. */ quarantine,
  /** @deprecated Internal. */ removeQuarantined,
  /** @deprecated Internal. */ type RepairEvent,
  /** @deprecated Internal. */ type RepairMethod,
  /** @deprecated Internal. */ SelfRepair,
  /** @deprecated Internal. */ type SelfRepairOptions,
  /** @deprecated Internal. */ type StateDamage,
  /** @deprecated Internal. */ type StatePatcher,
  /** @deprecated Internal. */ waitingFileSystem,
} from './repair/index.js'
export type {
  /** @deprecated Internal. */ ConsensusCore,
  /** @deprecated Internal. */ CoreFactory,
  /** @deprecated Internal. */ PeerProgress,
} from './replica/consensus-core.js'
export {
  /** @deprecated Internal. */ retryCall,
} from './replica/calls/retry.js'
export {
  /** @deprecated Internal. */ SessionProposer,
} from './replica/sessions/session-proposer.js'
export {
  /** @deprecated Internal. */ sessionTag,
} from './replica/sessions/session-format.js'
export {
  /** @deprecated Internal. */ SessionMachine,
} from './replica/sessions/session-machine.js'
export type {
  /** @deprecated Internal. */ SessionOutcome,
} from './replica/sessions/session-table.js'
export {
  /** @deprecated Internal. */ type Entry,
  /** @deprecated Internal. */ EntryType,
  /** @deprecated Internal. */ type HardState,
  /** @deprecated Internal. */ plainBytes,
  /** @deprecated Internal. */ ZERO_INDEX,
  /** @deprecated Internal. */ ZERO_TERM,
} from './base/types.js'
export {
  /** @deprecated Internal. */ ByteReader,
  /** @deprecated Internal. */ ByteWriter,
  /** @deprecated Internal. */ varintLength,
} from './base/bytes.js'
export {
  /** @deprecated Internal. */ beginFrame,
  /** @deprecated Internal. */ encodeFrame,
  /** @deprecated Internal. */ encodeFrames,
  /** @deprecated Internal. */ endFrame,
  /** @deprecated Internal. */ FRAME_HEADER_BYTES,
  /** @deprecated Internal. */ FrameDecoder,
  /** @deprecated Internal. */ type FrameDecoderOptions,
  /** @deprecated Internal. */ frameHead,
  /** @deprecated Internal. */ MAGIC_BYTES,
  /** @deprecated Internal. */ writeFrame,
} from './wire/frame.js'
export {
  /** @deprecated Internal. */ CLIENT_MAGIC,
  /** @deprecated Internal. */ commonVersion,
  /** @deprecated Internal. */ decodePeerHandshake,
  /** @deprecated Internal. */ encodeHello,
  /** @deprecated Internal. */ encodeRefusal,
  /** @deprecated Internal. */ encodeWelcome,
  /** @deprecated Internal. */ PEER_MAGIC,
  /** @deprecated Internal. */ PEER_PROTOCOL,
  /** @deprecated Internal. */ PeerFrame,
  /** @deprecated Internal. */ type PeerHandshakeFrame,
  /** @deprecated Internal. */ type PeerHello,
  /** @deprecated Internal. */ type PeerRefusal,
  /** @deprecated Internal. */ type PeerWelcome,
  /** @deprecated Internal. */ type RefusalCode,
  /** @deprecated Internal. */ refusalError,
} from './wire/handshake.js'
export {
  /** @deprecated Internal. */ MESSAGE_TYPE_CODES,
  /** @deprecated Internal. */ reuseMessage,
  /** @deprecated Internal. */ writeMessage,
} from './wire/message-codec.js'
export {
  /** @deprecated Internal. */ isReplicaMessage,
  /** @deprecated Internal. */ replicaMessageType,
} from './wire/replica-messages.js'
