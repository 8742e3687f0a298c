// @ts-check
/** Bugs in the session adapters. */

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const sessions = []
