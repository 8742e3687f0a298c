// @ts-check
/** Bugs in hosts of many groups. These mutants' keys start with MG. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const groups = [
  {
    key: 'MG1',
    title: 'the members of a restored group start with its configuration, so those without the state can elect a leader',
    patches: [['raft/groups/group-list', 'this.#add(command, { founders: [],', 'this.#add(command, { founders: command.members,']],
    swarm: ['groups'],
  },
  {
    key: 'MG2',
    title: 'a deletion resolves while a majority of the group runs on hosts that cannot be reached',
    patches: [['raft/groups/group-host', '!hasMajority() && retired.every', 'retired.every']],
    swarm: ['groups'],
    tests: ['packages/raft/src/groups'],
  },
  {
    key: 'MG3',
    title: "a host deletes a retired member's identity file, but not its directory",
    patches: [['raft/groups/member-files', 'await ports.removeDirectory(root);', '']],
    swarm: ['groups'],
  },
  {
    key: 'MG4',
    title: 'every group prefers the first host that its creator has named',
    patches: [['raft/groups/leader-order', 'counts.indexOf(Math.min(...counts))', '0']],
    swarm: ['groups'],
  },
  {
    key: 'MG5',
    title: 'a move is never recorded as finished',
    patches: [['raft/groups/moves', "voters.includes(target.id) ? 'settle' : 'wait'", "'wait'"]],
    swarm: ['groups'],
  },
  {
    key: 'MG6',
    title: 'a learner is promoted while its state machine is still restoring',
    patches: [['raft/core/change', ' && leadership.progress.get(id)?.isStateBehind !== true', '']],
    swarm: ['groups'],
    tests: ['packages/raft/src/groups'],
  },
  {
    key: 'MG7',
    title: 'a new group is placed on a host that was added, but has not joined',
    patches: [['raft/groups/known-hosts', 'voters.includes(id) ? name : []', 'name']],
    swarm: ['groups'],
    tests: ['packages/raft/src/groups'],
  },
  {
    key: 'MG8',
    title: 'a recovery looks at the copies of only one surviving host',
    patches: [
      ['raft/groups/recovery-plan', 'survivors.flatMap((host) => host.copies', 'survivors.slice(0, 1).flatMap((host) => host.copies'],
    ],
    swarm: ['groups'],
  },
  {
    key: 'MG9',
    title: "a host's client reports a command's unknown outcome as a refusal",
    patches: [['raft/groups/calls/dispatcher', "error.family === 'refused' || !isCommand(request)", 'true']],
    swarm: ['groups'],
    tests: ['packages/raft/src/groups'],
  },
  {
    key: 'MG10',
    title: "a host's client follows its name to a group that was created after a deletion",
    patches: [['raft/groups/calls/group-client', 'this.#firstId === null || this.#firstId === firstIdOf(group)', 'true']],
    swarm: ['groups'],
    tests: ['packages/raft/src/groups'],
  },
]
