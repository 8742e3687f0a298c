// @ts-check
/** Bugs in `store.mirror`. */

const FOLLOWER = 'kv/libraries/mirror/follower'
const CONTENTS = 'kv/libraries/mirror/contents'
const TESTS = ['packages/kv/src/libraries/mirror/mirror.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const mirrors = [
  {
    key: 'MI1',
    title: 'a mirror applies each event of a transaction by itself',
    patches: [
      [FOLLOWER, "event.type !== 'progress' && event.more", 'false'],
      [FOLLOWER, 'this.error === null && revision > this.contents.revision', 'this.error === null && revision >= this.contents.revision'],
    ],
    swarm: ['store'],
  },
  {
    key: 'MI2',
    title: 'a mirror replays changes from before its load',
    patches: [
      [FOLLOWER, 'fromRevision: this.contents.revision + 1', 'fromRevision: Math.max(1, this.contents.revision - 20)'],
      [FOLLOWER, 'this.error === null && revision > this.contents.revision', 'this.error === null'],
      [CONTENTS, 'revision >= this.#revision', 'true'],
    ],
    swarm: ['store'],
  },
  {
    key: 'MI3',
    title: 'a mirror serves reads without an own write that reached its deadline first',
    patches: [['kv/libraries/mirror/mirror', 'contents.revision < requiredRevision', 'false']],
    swarm: ['store'],
  },
  {
    key: 'MI4',
    title: 'sync does not wait for the watch',
    patches: [
      [FOLLOWER, 'remaining());\n        await catchUp();', 'remaining());\n        await this.#storeRevision(budget.remaining());'],
      [FOLLOWER, 'this.ttls.hide(ttl);', 'this.ttls.hide(ttl);\n        return;'],
    ],
    swarm: ['store'],
  },
  {
    key: 'MI5',
    title: 'a mirror counts its age from a response of the store, whatever its watch has delivered',
    patches: [
      [
        FOLLOWER,
        "this.reach(await this.#storeRevision(this.#noDeadline), 'sync', this.#noDeadline)",
        'this.#storeRevision(this.#noDeadline)',
      ],
    ],
    swarm: ['store'],
  },
  {
    key: 'MI6',
    title: 'a mirror shows an expired key until its deletion arrives',
    patches: [[CONTENTS, 'ttl === null || (nowMs ?? this.#clock.now()) < ttl.latestMs', 'true']],
    swarm: ['store'],
  },
  {
    key: 'MI7',
    title: 'the listeners of a mirror miss deletes',
    patches: [[CONTENTS, 'else if (wasListed)', 'else if (false)']],
    swarm: ['store'],
  },
  {
    key: 'MI8',
    title: 'a mirror keeps deleted keys when it reloads after compaction',
    patches: [[CONTENTS, 'of missing.values()', 'of []']],
    tests: TESTS,
  },
  {
    key: 'MI9',
    title: 'a mirror on an older cluster ignores deletes when it compares itself with the store',
    patches: [['kv/libraries/mirror/catch-up', ' && contents.storedCount === summary.count', '']],
    tests: TESTS,
  },
]
