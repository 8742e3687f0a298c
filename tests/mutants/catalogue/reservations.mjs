// @ts-check
/** Bugs in the reservations of busy keys. */

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const reservations = []
