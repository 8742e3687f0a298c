/**
 * The names of the worker's files in this folder. scripts/bundle replaces this module with one whose names contain a hash of the code, so
 * that a release which is unpacked over a running one leaves that one's files alone.
 */
export const WORKER_FILES: { readonly entry: string; readonly source: string | null } = { entry: 'member.worker.js', source: null }
