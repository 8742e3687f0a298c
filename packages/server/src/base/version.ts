/** The release of Balsa, as in package.json. */
export const VERSION = '0.12.0'
