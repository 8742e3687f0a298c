// @ts-check
/** Bugs in the order of a store's calls. */

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const callOrder = []
