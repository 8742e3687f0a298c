// @ts-check
/** Bugs in cluster growth, and in the handling of externally changed files, transient errors, wrong wall clocks and interrupted repairs. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const lifecycle = [
  {
    key: 'LG1',
    title: 'a growing node looks for another cluster only when it starts',
    patches: [['raft/member/rival-watch', 'this.#onVerdict = onVerdict;', '']],
    swarm: ['growth'],
  },
  {
    key: 'LG2',
    title: 'a restart forgets the other cluster',
    patches: [['raft/member/bootstrap', 'await requireRivalsGone(options, stored);', '']],
    swarm: ['growth'],
  },
  {
    key: 'LG3',
    title: 'a majority bootstraps without waiting for a silent member',
    patches: [['raft/member/bootstrap-decision', '{ ...decision, waitForAllMs,', '{ ...decision, waitForAllMs: 0,']],
    swarm: ['growth'],
  },
  {
    key: 'LG4',
    title: 'a node with data answers no probes while it opens',
    patches: [['raft/member/lifecycle', 'this.#stopAnnouncing = await discovery.announceData();', ';']],
    swarm: ['growth'],
  },
  {
    key: 'LH1',
    title: 'a twin replaces a member that is only restarting',
    patches: [['raft/member/replacement-grant', '? 0 : MOVED_SILENCE_MS', '? 0 : 0']],
    swarm: ['replacement'],
  },
  {
    key: 'LH2',
    title: 'the leader replaces a member that another member reaches',
    patches: [['raft/member/replacement-grant', 'if (living !== undefined)', 'if (false)']],
    swarm: ['replacement'],
  },
  {
    key: 'LH3',
    title: 'a twin replaces a member that it reaches itself',
    patches: [['raft/member/replacement-request', 'state.memberId === id', 'false']],
    swarm: ['replacement'],
  },
  {
    key: 'LH4',
    title: 'an empty majority bootstraps without the silent rest',
    patches: [
      [
        'raft/member/bootstrap-decision',
        'const plan = given.replacementId === undefined ? given :',
        "const plan = peers.every(({ state }) => state?.type !== 'running') ? { ...given, replacementId: undefined } :",
      ],
    ],
    swarm: ['replacement'],
  },
  {
    key: 'LH5',
    title: 'an empty member returns under its former id',
    patches: [['raft/member/bootstrap-decision', 'memberId: replacementId', 'memberId: views[0].own.id']],
    swarm: ['replacement'],
  },
  {
    key: 'LH6',
    title: 'a replacement that loses its disk too is never promoted',
    patches: [['raft/core/membership-change', 'draft.witnesses.has(id), replaces)', 'draft.witnesses.has(id), undefined)']],
    swarm: ['replacement'],
  },
  {
    key: 'LH7',
    title: 'an abandoned replacement stays forever',
    patches: [['raft/member/abandoned-replacements', 'if (id !== undefined)', 'if (false)']],
    swarm: ['replacement'],
  },
  {
    key: 'LA1',
    title: 'a member sends only on connections that it has dialed',
    patches: [['sim/network/dialing', 'commonVersion(ours, theirs) !== null', 'false']],
    swarm: ['addresses'],
  },
  {
    key: 'LA2',
    title: 'a copy without a list counts as a member that has moved',
    patches: [['raft/member/former-addresses', 'given !== null && isMemberWithPeers', 'ports.listed.length > 0 && isMemberWithPeers']],
    swarm: ['addresses'],
  },
  {
    key: 'LA3',
    title: 'a copy with another token counts as the member whose address it claims, while that is down',
    patches: [['raft/member/claimants', "if (responder === 'caller')", "if (responder !== 'other')"]],
    swarm: ['addresses'],
  },
  {
    key: 'LA4',
    title: 'a connection that was opened on request outranks one to the configured address',
    patches: [['host/net/peer-lane', 'if (!link.isDialed)', 'if (false)']],
    tests: ['packages/host/src/net/reverse-dialer.slow.test.ts'],
  },
  {
    key: 'LF1',
    title: 'a member does not inspect its files while it runs',
    patches: [['raft/member/watched-file', "return status.isAtPath ? null : 'removed or replaced';", 'return null;']],
    swarm: ['touched'],
  },
  {
    key: 'LF2',
    title: 'the member goes on writing to a removed file after copying it back',
    patches: [['raft/member/watched-file', '[unused, this.#writer] = [this.#writer, copy];', ';']],
    swarm: ['touched'],
  },
  {
    key: 'LF3',
    title: 'the member mistakes its own removal of a file for another program’s',
    patches: [['raft/member/file-watch', 'this.#forget(path);\n            await', 'await']],
    swarm: ['touched'],
  },
  {
    key: 'LP1',
    title: 'a refused rename or removal is not retried',
    patches: [['raft/ports/passing-errors', "codes: ['EPERM', 'EACCES', 'EBUSY']", 'codes: []']],
    swarm: ['disk', 'snapshots'],
  },
  {
    key: 'LP2',
    title: 'a failed read is retried only for a moment',
    patches: [['raft/ports/passing-errors', 'limitMs: 2000', 'limitMs: 10']],
    swarm: ['snapshots', 'late'],
  },
  {
    key: 'LW1',
    title: 'a new leader trusts its own wall clock',
    patches: [['service/background/majority-clock', 'id === this.#replica.id ?', 'true ?']],
    swarm: ['diverged', 'touched'],
  },
  {
    key: 'KC1',
    title: 'a member does not notice that its machine has slept',
    patches: [['service/store/wall-time', 'const MIN_JUMP_MS = 100;', 'const MIN_JUMP_MS = Infinity;']],
    swarm: ['clocks'],
  },
  {
    key: 'KC2',
    title: 'a key ends when the index lists it, although the clock has only returned',
    patches: [['machine/mvcc/lease-writes', 'this.#listAgain(lease, deadlineMs);', 'return yield* this.#end(lease, timeMs, stepKeys);']],
    swarm: ['clocks'],
  },
  {
    key: 'KC3',
    title: 'a key that a jump of the clock has ended is only hidden',
    patches: [['machine/mvcc/key-clock', 'Math.min(listedForMs, ', 'Math.min(0, ']],
    swarm: ['clocks'],
  },
  {
    key: 'KC4',
    title: 'the clock is set back while ended keys await their deletion',
    patches: [['machine/mvcc/clock-readings', 'mustWait ? keyClock.offsetMs : offsetMs', 'offsetMs']],
    tests: ['packages/machine/src/mvcc/clock-readings.slow.test.ts'],
  },
  {
    key: 'LR1',
    title: 'a restart gives up on a log reset that was interrupted',
    patches: [['raft/repair/self-repair', 'resetLog(files, repair, options)', 'Promise.reject(damage)']],
    swarm: ['repair'],
  },
]
