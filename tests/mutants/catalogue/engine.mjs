// @ts-check
/** Bugs in the storage engine. */

/** @param {string} name */
const test = (name) => [`packages/engine/src/${name}.test.ts`]

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const engine = [
  {
    key: 'T1',
    title: 'reads skip the checksum',
    patches: [['engine/files/segment-set', 'this.context.crc32(into) !== crc', 'false']],
    tests: test('damage.slow'),
  },
  {
    key: 'T2',
    title: 'segments are not fsynced before the manifest',
    patches: [['engine/files/segment', 'this.#handle?.datasync()', 'null']],
    swarm: ['disk', 'late'],
  },
  {
    key: 'T3',
    title: 'the names of new segments are not fsynced before the manifest',
    patches: [['engine/files/segment-set', 'used.some(({ isNamed }) => !isNamed)', 'false']],
    tests: test('crash.slow'),
  },
  {
    key: 'T4',
    title: 'the manifest is renamed before it is fsynced',
    patches: [['engine/files/manifest', 'await handle.datasync();', '']],
    swarm: ['disk', 'late'],
  },
  {
    key: 'T5',
    title: 'a segment is deleted under a snapshot',
    patches: [['engine/files/segment-set', 'time < diedAt && segment.id <= lastSegment', 'false']],
    tests: test('model.slow'),
  },
  {
    key: 'T6',
    title: 'a segment with values of an open batch is deleted',
    patches: [['engine/state', 'this.openBatchTime ?? this.segments.tick()', 'this.segments.tick()']],
    tests: test('model.slow'),
  },
  {
    key: 'T7',
    title: 'a value that moves to the history is not counted as live',
    patches: [['engine/tree/tables', 'this.#countValues(current, 1);', '']],
    swarm: ['store'],
  },
  {
    key: 'T8',
    title: 'reclamation continues during an open batch',
    patches: [['engine/maintenance/reclaimer', 'return state.openBatchTime === null && ', 'return ']],
    tests: test('model.slow'),
  },
  {
    key: 'T9',
    title: 'a received segment is not verified',
    patches: [['engine/transfer', 'isComplete && file.crc !== file.info.crc', 'false']],
    tests: test('damage.slow'),
  },
  {
    key: 'T10',
    title: "a repair takes a peer's value without comparing checksums",
    patches: [['engine/maintenance/patcher', 'this.#files.crc32(guess) === place.pointer.crc', 'true']],
    tests: test('damage.slow'),
  },
  {
    key: 'T11',
    title: 'writers do not wait for reclamation',
    patches: [['engine/engine', ' && !reclaimer.isBehind', '']],
    tests: test('space.long'),
  },
  {
    key: 'T12',
    title: 'a frozen node is changed in place',
    patches: [['engine/tree/tree-editor', 'link.owner === owner && ', '']],
    tests: test('model.slow'),
  },
  {
    key: 'T13',
    title: 'reclamation goes on although it frees nothing',
    patches: [['engine/maintenance/reclaimer', 'if (!mustShrink)', 'if (true)']],
    tests: test('space.long'),
  },
  {
    key: 'T14',
    title: 'the tables are frozen without the deferred sessions and counters',
    patches: [['engine/tree/tables', 'this.#writeDeferred();\n        this.owner = {};', 'this.owner = {};']],
    swarm: ['disk', 'sessions', 'snapshots'],
  },
  {
    key: 'T14b',
    title: 'a checkpoint keeps the results that were acknowledged since the previous one',
    patches: [['machine/machine/session-changes', 'dropped.push(sequence);', '']],
    swarm: ['sessions', 'disk', 'snapshots'],
  },
  {
    key: 'T15',
    title: 'a read does not see deferred writes',
    patches: [['engine/tree/tables', 'if (isDeferrable(table))', 'if (false)']],
    tests: test('engine.slow'),
  },
]
