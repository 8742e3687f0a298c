/** Flag parsing for the scripts. A script's header comment is its --help text. */
import { readFileSync } from 'node:fs'
import { parseArgs, type ParseArgsConfig } from 'node:util'

/**
 * Returns the parsed flags. For --help it prints the header comment and exits. For invalid flags it prints an error and exits with 2.
 * @param file `import.meta.filename` of the command
 */
export function readFlags<Options extends ParseArgsConfig['options'] & {}>(file: string, options: Options) {
  // Exit quietly when the reader of a pipe, such as `head`, closes it.
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error
    process.exit(0)
  })
  if (process.argv.slice(2).some((argument) => argument === '--help' || argument === '-h')) {
    console.log(usageOf(readFileSync(file, 'utf8')))
    process.exit(0)
  }
  try {
    return parseArgs({ options }).values
  } catch (error) {
    refuse(error instanceof Error ? error.message : String(error))
  }
}

/** Prints a usage error, and exits with 2. */
export function refuse(message: string): never {
  console.error(`${message}\nSee --help for the flags.`)
  process.exit(2)
}

/** Parses a flag's value as an integer of at least `least`. */
export function wholeNumber(name: string, text: string, least = 0) {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < least) refuse(`--${name} must be a whole number from ${least}, not ${text}`)
  return value
}

/** Returns the text of the first doc comment, without comment markers. */
function usageOf(source: string) {
  const comment = source.slice(source.indexOf('/**') + 4, source.indexOf(' */'))
  return comment.replaceAll(/^ \* ?/gm, '').trimEnd()
}
