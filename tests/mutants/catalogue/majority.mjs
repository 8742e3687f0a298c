// @ts-check
/** Bugs that keep a healthy majority from serving while a minority stays broken. These mutants' keys start with MJ. */
const swarm = ['majority']

/** @type {import('../catalogue.mjs').Mutant[]} */
export const majority = [
  {
    key: 'MJ1',
    title: 'a leader whose large messages are lost keeps leading',
    patches: [['raft/core/replication', 'if (yieldToBetterLeader(state, leadership, progress))', 'if (false)']],
    swarm,
  },
  {
    key: 'MJ2',
    title: 'a client stays with a follower that responds to pings but serves nothing',
    patches: [['client/cluster-backend', 'if (pinger.isUnserved)', 'if (false)']],
    swarm,
  },
  {
    key: 'MJ3',
    title: 'a badly connected leader hands over only to a member that reaches all of its peers',
    patches: [
      [
        'raft/core/handover',
        'const urgency = urgencyOf(own, by);',
        "if (by === 'reach' && survey.reports.get(own.id)?.reached.some((id) => !survey.reports.get(peer.id).reached.includes(id))) return false; const urgency = urgencyOf(own, by);",
      ],
    ],
    swarm,
  },
  {
    key: 'MJ4',
    title: 'leadership keeps returning to a member in a crash loop',
    patches: [['raft/core/handover', 'state.backoff.permits(peer.id, urgency, state.nowMs)', 'true']],
    swarm,
  },
  {
    key: 'MJ5',
    title: 'without check-quorum, a leader that can send but not receive keeps leading',
    patches: [['raft/core/options', 'checkQuorum: true', 'checkQuorum: false']],
    swarm,
  },
  {
    key: 'MJ6',
    title: 'without pre-vote, a follower with a flapping link keeps deposing the leader',
    patches: [['raft/core/options', 'preVote: true', 'preVote: false']],
    swarm,
  },
]
