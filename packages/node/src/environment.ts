/** The environment variables that give options of the library their defaults. An empty one counts as unset. */

export const environmentSecret = (): string | undefined => process.env['BALSA_SECRET'] || undefined

/** The option `insecure`, or its default. */
export const isInsecure = ({ insecure }: { readonly insecure?: boolean | undefined }): boolean =>
  insecure ?? /^(?:true|1)$/i.test(process.env['BALSA_INSECURE'] ?? '')
