// @ts-check
/** Bugs in snapshots, compaction and restarts. These mutants' keys start with C. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const snapshots = [
  {
    key: 'C1',
    title: 'the log is compacted before the snapshot is durable',
    patches: [
      [
        'raft/replica/snapshots/snapshot-taking',
        "this.#finish('whole', this.#core",
        "this.#hooks.input({ type: 'snapshotTaken', meta: { index, term, timeMs, configuration, sizeBytes: 1, checksum: 0 }, firstIndexToKeep: asIndex(Math.max(1, index + 1 - this.#policy.trailingEntries)) });\n        this.#finish('whole', this.#core",
      ],
      ['raft/core/snapshot-receiving', 'meta.index <= state.snapshotMeta.index)', 'meta.index < state.snapshotMeta.index)'],
      ['raft/log/wal', 'invariant(compactBelow <= covered + 1,', 'invariant(true || covered,'],
    ],
    swarm: ['snapshots', 'disk', 'default'],
  },
  {
    key: 'C2',
    title: 'a snapshot is renamed before it is fsynced',
    patches: [['raft/log/snapshot-file', 'this.#write(footer);\n        await syncDisposable(this.#handle);', 'this.#write(footer);']],
    swarm: ['snapshots', 'disk', 'default'],
  },
  {
    key: 'C2b',
    title: 'the snapshot’s new name is not synced',
    patches: [
      [
        'raft/log/snapshot-store',
        'await fileSystem.rename(this.#path(from), path);\n        await fileSystem.syncDirectory(directory);',
        'await fileSystem.rename(this.#path(from), path);',
      ],
    ],
    swarm: ['snapshots', 'disk', 'default'],
    tests: ['packages/raft/src/log/crash.slow.test.ts'],
  },
  {
    key: 'C3',
    title: 'a snapshot that cannot be read is dropped, and the log with it',
    patches: [
      [
        'raft/log/durable-storage',
        'const snapshots = await FileSnapshotStore.open({ fileSystem, nonWaiting: space?.nonWaiting, retry: space?.retry, directory, identity, crc32 }, names);',
        'const snapshots = await FileSnapshotStore.open({ fileSystem, nonWaiting: space?.nonWaiting, retry: space?.retry, directory, identity, crc32 }, names).catch(async () => {\n            for (const name of names.splice(0))\n                if (name !== IDENTITY_NAME)\n                    await fileSystem.remove(`${directory}/${name}`);\n            return FileSnapshotStore.open({ fileSystem, directory, identity, crc32 }, []);\n        });',
      ],
    ],
    swarm: ['disk', 'snapshots'],
    budget: 10,
    tests: ['packages/raft/src/log/damage.long.test.ts'],
  },
  {
    key: 'C4',
    title: 'a gap between the snapshot and the log is accepted at startup',
    patches: [
      ['raft/log/recovery', 'this.#missing = isCovered ?', 'this.#missing = true ?'],
      ['raft/core/state', 'invariant(recovered.firstIndex <= snapshotIndex + 1,', 'invariant(true,'],
    ],
    swarm: ['disk', 'snapshots'],
    tests: ['packages/raft/src/log/damage.long.test.ts', 'packages/raft/src/log/durable-storage.test.ts'],
  },
  {
    key: 'C5',
    title: 'the state machine starts empty though there is a snapshot',
    patches: [
      [
        'raft/replica/apply/start-machine',
        'await restoreMachine(machine, storage, snapshot, () => false, version);',
        'await restoreMachine(machine, storage, null, () => false, version);',
      ],
    ],
    swarm: ['snapshots', 'default'],
  },
  {
    key: 'C6',
    title: 'the state is captured when the file is written, not when its index was taken',
    patches: [
      [
        'raft/replica/snapshots/snapshot-capture',
        'const iterator = machine.snapshot()[Symbol.asyncIterator]();\n    const first = iterator.next();',
        'let iterator;\n    const first = Promise.resolve();\n    const begin = () => (iterator = machine.snapshot()[Symbol.asyncIterator]());',
      ],
      ['raft/replica/snapshots/snapshot-capture', 'for (let result = await first;', 'for (let result = await begin().next();'],
    ],
    swarm: ['snapshots', 'default'],
  },
  {
    key: 'C7',
    title: 'snapshots leave the sessions out',
    patches: [
      ['machine/machine/snapshot-codec', 'for (const session of cut.sessions.sessions) {', 'for (const session of []) {'],
      ['machine/machine/snapshot-codec', 'block.writer.varint(cut.sessions.sessions.length);', 'block.writer.varint(0);'],
    ],
    swarm: ['snapshots', 'default'],
  },
  {
    key: 'C7b',
    title: 'snapshots carry the initial configuration',
    patches: [['raft/replica/snapshots/snapshot-taking', 'this.#core.configurationAt(index);', 'this.#core.configurationAt(0);']],
    swarm: ['churn', 'deposed', 'membership'],
    budget: 40,
    tests: ['packages/raft/src/replica', 'packages/raft/src/core/membership.test.ts'],
  },
  {
    key: 'C8',
    title: 'snapshots carry the newest configuration, committed or not',
    patches: [['raft/replica/snapshots/snapshot-taking', 'this.#core.configurationAt(index);', 'this.#core.configuration;']],
    swarm: ['churn', 'deposed', 'membership'],
    tests: ['packages/raft/src/replica'],
  },
  {
    key: 'C9',
    title: 'an uncommitted configuration outlives the snapshot that replaces its log',
    patches: [
      [
        'raft/core/snapshot-receiving',
        'state.membership.reset(meta.index, meta.configuration);',
        'if (state.membership.activeIndex <= state.commitIndex || state.membership.activeIndex > meta.index)\n            state.membership.reset(meta.index, meta.configuration);',
      ],
    ],
    swarm: ['churn', 'deposed', 'membership', 'snapshots'],
    tests: ['packages/raft/src/core/paper-snapshots.test.ts', 'packages/raft/src/core/membership.test.ts'],
  },
  {
    key: 'C10',
    title: 'installing a snapshot discards a longer matching log',
    patches: [
      [
        'raft/core/snapshot-receiving',
        'if (state.log.termAt(snapshot.index) !== snapshot.term)\n        return false;',
        'if (true)\n        return false;',
      ],
    ],
    swarm: ['snapshots', 'network', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-snapshots.test.ts'],
  },
  {
    key: 'C10b',
    title: 'the log after the snapshot is discarded at startup',
    patches: [['raft/log/recovery', 'snapshot !== null && !this.#holds(state, snapshot);', 'snapshot !== null;']],
    swarm: ['snapshots', 'default'],
  },
  {
    key: 'C11',
    title: 'a snapshot older than what is committed is installed',
    patches: [['raft/core/snapshot-receiving', 'if (snapshot.index <= state.commitIndex)\n        return true;', '']],
    swarm: ['snapshots', 'network', 'default'],
    tests: ['packages/raft/src/core/paper-snapshots.test.ts'],
  },
  {
    key: 'C12',
    title: 'entries after an installed snapshot are kept even if they conflict',
    patches: [
      [
        'raft/core/log-view',
        'reset(index, term) {\n',
        'reset(index, term) {\n        const kept = this.#cache.filter((entry) => entry.index > index);\n',
      ],
      [
        'raft/core/log-view',
        'this.#stableIndex = index;\n        this.#nextToPersist = index + 1;',
        'this.#stableIndex = index;\n        this.#nextToPersist = index + 1;\n        if (kept[0]?.index === index + 1)\n            this.append(kept);',
      ],
      [
        'raft/core/log-view',
        "invariant(entry.term >= lastTerm, 'terms never decrease along the log'",
        "invariant(true, 'terms never decrease along the log'",
      ],
    ],
    swarm: ['snapshots', 'network', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-snapshots.test.ts'],
  },
  {
    key: 'C13',
    title: 'an append before the compacted part is refused as a conflict',
    patches: [
      [
        'raft/core/follower',
        'if (prevLogIndex > state.commitIndex && term !== message.prevLogTerm) {',
        'if (term !== message.prevLogTerm) {',
      ],
    ],
    swarm: ['snapshots', 'network', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'C14',
    title: 'snapshot chunks are joined regardless of their offset, without a final checksum',
    patches: [
      ['raft/log/snapshot-store', 'if (offset === receiving.size && data.length > 0)', 'if (data.length > 0)'],
      ['raft/log/snapshot-store', 'if (offset === receiving.size && overlong)', 'if (false && overlong)'],
      ['raft/log/snapshot-store', 'if (receiving.crc !== receiving.meta.checksum || !(await this.#matchesMeta(receiving)))', 'if (false)'],
    ],
    swarm: ['snapshots', 'network'],
  },
  {
    key: 'C15',
    title: 'the log is compacted under a running transfer',
    patches: [['raft/core/snapshot-receiving', 'return isLive && hasHandle(', 'return false && hasHandle(']],
    swarm: ['snapshots', 'load'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-snapshots.test.ts'],
  },
  {
    key: 'C15b',
    title: 'the log is compacted as soon as a transfer has ended, although the peer still needs what was written meanwhile',
    patches: [['raft/core/snapshot-receiving', 'if (isLive && nowMs < progress.catchUp.keepLogUntilMs)', 'if (false)']],
    swarm: ['snapshots', 'load'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-snapshots.test.ts'],
  },
  {
    key: 'C15c',
    title: 'the log is compacted while a restore blocks a follower, which then needs another snapshot',
    patches: [['raft/core/snapshot-receiving', 'state.retention.mayLogGrow && mayBeRestoring', 'false && mayBeRestoring']],
    swarm: [],
    tests: ['packages/sim/src/swarm/blocking-restore.slow.test.ts'],
  },
  {
    key: 'C15d',
    title: 'a follower that dies while it restores fills the leader’s disk',
    patches: [['raft/core/snapshot-receiving', 'state.retention.mayLogGrow && mayBeRestoring', 'mayBeRestoring']],
    swarm: [],
    tests: ['packages/sim/src/swarm/blocking-restore.slow.test.ts'],
  },
  {
    key: 'C16',
    title: 'proposals whose entries a snapshot replaced never settle',
    patches: [['raft/replica/driver', 'this.#proposals.replacedBySnapshot(effects.restore.index);', '']],
    swarm: ['snapshots', 'default'],
    budget: 10,
    tests: ['packages/raft/src/replica/driver.test.ts'],
  },
  {
    key: 'C17',
    title: 'a snapshot is accepted while the last one is still being restored',
    patches: [['raft/core/snapshot-receiving', 'else if (!isRestoring(state))', 'else']],
    swarm: ['transfers'],
    tests: ['packages/sim/src/transfers'],
  },
  {
    key: 'C18',
    title: 'after an installation the entry at the snapshot’s index is applied again',
    patches: [
      [
        'raft/replica/apply/apply-loop',
        'this.#before = null;\n        this.#position = { index: meta.index,',
        'this.#before = null;\n        this.#position = { index: asIndex(meta.index - 1),',
      ],
    ],
    swarm: ['snapshots', 'default'],
  },
  {
    key: 'C19',
    title: 'an older snapshot stands in for a damaged one',
    patches: [
      [
        'raft/log/snapshot-store',
        'const found = await findNewestSnapshot(options, names);',
        'let found = null;\n        for (let left = names;;) {\n            try {\n                found = await findNewestSnapshot(options, left);\n                break;\n            }\n            catch {\n                const bad = left.filter((name) => INSTALLED_NAME.test(name)).sort().at(-1);\n                left = left.filter((name) => name !== bad);\n            }\n        }',
      ],
      ['raft/log/recovery', 'this.#missing = isCovered ?', 'this.#missing = true ?'],
    ],
    swarm: ['disk', 'snapshots'],
    budget: 60,
    tests: ['packages/raft/src/log/damage.long.test.ts'],
  },
  {
    key: 'C20',
    title: 'a member that has lost acknowledged entries keeps running',
    patches: [
      [
        'raft/core/follower',
        'if (message.commit > state.log.lastIndex) {',
        'message = { ...message, commit: Math.min(message.commit, state.log.lastIndex) };\n    if (message.commit > state.log.lastIndex) {',
      ],
    ],
    swarm: ['disk', 'default'],
    budget: 200,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
]
