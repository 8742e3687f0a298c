/** The release, copied from package.json by `npm run fix`. Not imported from the server, which `--help` must not load. */
export const VERSION = '0.12.0'
