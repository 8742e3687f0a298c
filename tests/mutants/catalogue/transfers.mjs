// @ts-check
/** Bugs that stall a snapshot transfer only while the faults last and nothing writes. These mutants' keys start with TR. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const transfers = [
  {
    key: 'TR1',
    title: "the store's state does not advance over entries that are no commands, so it stays behind the snapshot that it must replace",
    patches: [['machine/machine/durable-state', 'if (index > backend.appliedIndex)', 'if (false)']],
    swarm: ['transfers'],
  },
]
