// @ts-check
/** Bugs in durability and the handling of storage faults. These mutants' keys start with F. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const durability = [
  {
    key: 'F1',
    title: 'the log acknowledges without a sync',
    patches: [
      [
        'raft/log/segment-writer',
        'return syncOrFail(active.handle, () => {',
        'return ((_, then) => Promise.resolve().then(then))(active.handle, () => {',
      ],
    ],
    swarm: ['default', 'disk'],
  },
  {
    key: 'F2',
    title: 'followers acknowledge entries that are not on disk',
    patches: [
      [
        'raft/core/follower',
        'if (rejected === null)\n        state.sendAfterPersist(response);\n    else\n        state.send(response);',
        'state.send(response);',
      ],
    ],
    swarm: ['default', 'disk'],
  },
  {
    key: 'F2b',
    title: 'followers acknowledge a snapshot that is not yet installed on disk',
    patches: [['raft/core/snapshot-receiving', 'state.sendAfterPersist({', 'state.send({']],
    swarm: [],
    tests: ['packages/raft/src/core/golden.test.ts'],
  },
  {
    key: 'F3',
    title: 'a failed sync is tried once more',
    patches: [
      [
        'raft/log/spare-pool',
        'return synced.then(then, failed);',
        'return synced.then(then, () => Promise.resolve(handle.datasync()).then(then, failed));',
      ],
    ],
    swarm: ['disk'],
  },
  {
    key: 'F4',
    title: 'the log is truncated at the first bad record, wherever it is',
    patches: [
      ['raft/log/recovery', 'if (later !== null) {', 'if (false) {'],
      [
        'raft/log/recovery',
        'if (header.firstBatch === this.#nextBatch && header.firstSequence === this.#nextSequence)\n            return;',
        'return;',
      ],
    ],
    swarm: ['disk'],
    tests: ['packages/raft/src/log/damage.long.test.ts'],
  },
  {
    key: 'F5',
    title: 'a member that truncated a corrupt log keeps voting and leading without the lost entries',
    patches: [
      ['raft/log/recovery', 'if (later !== null) {', 'if (false) {'],
      [
        'raft/core/follower',
        'if (message.commit > state.log.lastIndex) {',
        'message = { ...message, commit: Math.min(message.commit, state.log.lastIndex) };\n    if (message.commit > state.log.lastIndex) {',
      ],
    ],
    swarm: ['disk'],
    tests: ['packages/raft/src/log/damage.long.test.ts'],
  },
  {
    key: 'F6',
    title: 'no checksum over the records of a batch',
    patches: [
      [
        'raft/log/segment-scanner',
        'if (this.#crc32(this.#window.subarray(bodyStart, bodyStart + header.bodyBytes)) !== header.bodyCrc)',
        'if (false)',
      ],
    ],
    swarm: ['disk', 'default'],
    tests: ['packages/raft/src/log/damage.long.test.ts'],
  },
  {
    key: 'F7',
    title: 'a write of the term and vote file is torn',
    patches: [],
    reason: 'There is no such file: term and vote are records of the log, in batches with a checksum, never overwritten in place.',
  },
  {
    key: 'F8',
    title: 'entries are written before the term that they need',
    patches: [
      ['raft/log/wal', 'if (this.#running === null && this.#collects(effect))', 'if (false)'],
      [
        'raft/log/wal',
        'if (effect.hardState !== null)\n                await this.#writer.addHardState(effect.hardState);\n            for',
        'for',
      ],
      [
        'raft/log/wal',
        'if (effect.compactBelow !== null)\n                compactBelow',
        'if (effect.hardState !== null) {\n                await this.#writer.flush();\n                await this.#writer.addHardState(effect.hardState);\n            }\n            if (effect.compactBelow !== null)\n                compactBelow',
      ],
    ],
    swarm: ['default', 'elections', 'disk'],
  },
  {
    key: 'F9',
    title: 'the error of an append is ignored',
    patches: [
      [
        'raft/log/segment-writer',
        'active.handle.write(active.offset, batch);\n        return',
        'try {\n            active.handle.write(active.offset, batch);\n        }\n        catch { /* the next one may work */ }\n        return',
      ],
    ],
    swarm: ['disk'],
    tests: ['packages/raft/src/log/wal.test.ts'],
  },
  {
    key: 'F10',
    title: 'a retired segment is reused before its rename is durable',
    patches: [
      [
        'raft/log/spare-pool',
        'await this.#fileSystem.rename(path, spare);\n        return spare;',
        'await this.#fileSystem.rename(path, spare);\n        this.#ready.push({ path: spare, capacity: this.#fullBytes });\n        return spare;',
      ],
      ['raft/log/spare-pool', 'this.#ready.push(...paths.map((path) => ({ path, capacity: this.#fullBytes })));', 'void paths;'],
      [
        'raft/log/segment-writer',
        'await fileSystem.syncDirectory(directory);\n        spares.recycled(retired);',
        'spares.recycled(retired);',
      ],
    ],
    swarm: ['snapshots', 'disk', 'default'],
    budget: 10,
    tests: ['packages/raft/src/log/crash.slow.test.ts'],
  },
  {
    key: 'F11',
    title: 'the name of a new segment is not synced',
    patches: [
      [
        'raft/log/segment-writer',
        'await fileSystem.rename(path, this.#path(info));\n        await fileSystem.syncDirectory(directory);',
        'await fileSystem.rename(path, this.#path(info));',
      ],
    ],
    swarm: ['disk', 'default', 'snapshots'],
  },
  {
    key: 'F12',
    title: 'a full disk is ignored, and what did not fit is acknowledged',
    patches: [['raft/space/waiting-file-system', 'await this.#space.retry(() => this.#inner.write(position, copy));', 'await null;']],
    swarm: ['disk'],
    tests: ['packages/raft/src/space/waiting-file-system.test.ts'],
  },
  {
    key: 'F13',
    title: 'a snapshot claims a higher index than is applied',
    patches: [
      [
        'raft/replica/apply/apply-loop',
        'return { ...this.#position, before: this.#before };',
        'return { ...this.#position, index: this.#commitIndex, before: this.#before };',
      ],
    ],
    swarm: ['snapshots', 'default'],
  },
  {
    key: 'F14',
    title: 'a write takes effect although its compare fails',
    patches: [
      [
        'machine/mvcc/mvcc-store',
        "if (!holds)\n            return { type: 'compareFailed'",
        "if (!holds && record === undefined)\n            written(this.#versions.put(key, command.value, 0n));\n        if (!holds)\n            return { type: 'compareFailed'",
      ],
    ],
    swarm: ['default', 'elections'],
  },
  {
    key: 'F15',
    title: 'a session’s TTL is randomized during apply',
    patches: [
      [
        'machine/machine/sessions',
        'Math.max(MIN_SESSION_TTL_MS, ttlMs));',
        'Math.max(MIN_SESSION_TTL_MS, ttlMs + Math.floor(Math.random() * 100)));',
      ],
    ],
    swarm: ['default'],
  },
  {
    key: 'F5b',
    title: 'after a reset a member votes for candidates below its vote floor',
    patches: [['raft/core/election', 'if (message.lastLogTerm < state.voteFloor)', 'if (false)']],
    swarm: ['repair'],
    tests: ['packages/raft/src/repair/fence.test.ts'],
  },
  {
    key: 'F5c',
    title: 'after a reset a member campaigns with an incomplete log',
    patches: [['raft/core/state', 'if (this.log.lastTerm < this.voteFloor)', 'if (false)']],
    swarm: ['repair'],
    tests: ['packages/raft/src/repair/fence.test.ts'],
  },
  {
    key: 'F5d',
    title: 'a member resets its log without a new election',
    patches: [['raft/repair/fence', 'if (term > this.#confirmed)', 'if (true)']],
    swarm: ['repair'],
    tests: ['packages/raft/src/repair/fence.test.ts'],
  },
  {
    key: 'F5e',
    title: 'a rolled-back directory is accepted',
    patches: [['raft/repair/guarded-transport', 'if (rollback !== null)', 'if (false)']],
    swarm: ['repair'],
  },
  {
    key: 'F5f',
    title: 'a damaged member serves no entries to other damaged members',
    patches: [['raft/repair/session', "if (message.kind === 'fetch')", 'if (false)']],
    swarm: ['repair'],
  },
  {
    key: 'F5g',
    title: 'a patch is not verified against the stored checksum',
    patches: [['raft/repair/patch', 'CHECKSUMS_AT.some(', 'true || CHECKSUMS_AT.some(']],
    swarm: ['repair'],
    tests: ['packages/raft/src/repair/patch.test.ts'],
  },
  {
    key: 'F12b',
    title: 'a sync overtakes writes that wait for disk space',
    patches: [
      [
        'raft/space/waiting-file-system',
        'return this.#queue.then(() => this.#inner.datasync() ?? undefined);',
        'return this.#inner.datasync();',
      ],
    ],
    swarm: ['repair'],
    tests: ['packages/raft/src/space/waiting-file-system.test.ts'],
  },
  {
    key: 'F12c',
    title: 'a full disk stops the member',
    patches: [['raft/repair/guarded-transport', 'this.#parts.space.start();', '']],
    swarm: ['repair'],
  },
]
