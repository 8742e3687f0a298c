/** Rewrites `--flag=true` and `--flag=false` before Commander parses them. etcd's tools accept these forms, but Commander does not. */
import type { Option } from 'commander'
import { UsageError } from './text.js'

/** The boolean spellings that Go's `strconv.ParseBool` accepts. */
const TRUE = /^(?:1|t|true)$/i
const FALSE = /^(?:0|f|false)$/i

/** Turns `--flag=true` into `--flag`, and removes `--flag=false` with every earlier `--flag`. Throws UsageError for another value. */
export function withPlainSwitches(args: readonly string[], options: readonly Option[]): readonly string[] {
  const optionNamed = (name = ''): Option | undefined => options.find(({ short, long }) => name === short || name === long)
  let words: { readonly text: string; readonly option?: Option | undefined }[] = []
  let at = 0
  for (; at < args.length && args[at] !== '--'; at++) {
    const text = args[at] ?? ''
    const [, name, value] = /^(-[^=]+)(?:=(.*))?$/s.exec(text) ?? []
    const option = optionNamed(name)
    if (option === undefined || option.required || option.optional || value === undefined) {
      words.push({ text, option })
      // The next word is this option's value, whatever it looks like.
      if (option?.required === true && value === undefined && ++at < args.length) words.push({ text: args[at] ?? '' })
    } else if (TRUE.test(value)) words.push({ text: name ?? '', option })
    else if (FALSE.test(value)) words = words.filter((word) => word.option !== option)
    else throw new UsageError(`${name} must be true or false, not ${JSON.stringify(value)}`)
  }
  return [...words.map(({ text }) => text), ...args.slice(at)]
}
