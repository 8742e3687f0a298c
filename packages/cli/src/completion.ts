/** Shell completion. The scripts ask `balsactl __complete WORD...` for candidates, so they stay valid when commands are added. */
import type { Command, Option } from 'commander'
import { OUTPUT_FORMATS } from './output.js'

export const COMPLETE_COMMAND = '__complete'

/** Each script falls back to file names when there is no candidate. */
export const COMPLETION_SCRIPTS: ReadonlyMap<string, string> = new Map([
  [
    'bash',
    `_balsactl() {
  local IFS=$'\\n'
  COMPREPLY=($(balsactl ${COMPLETE_COMMAND} "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
}
complete -o default -F _balsactl balsactl
`,
  ],
  [
    'zsh',
    `#compdef balsactl
_balsactl() {
  local -a found
  found=(\${(f)"$(balsactl ${COMPLETE_COMMAND} "\${(@)words[2,CURRENT]}" 2>/dev/null)"})
  if (( $#found )); then compadd -a found; else _files; fi
}
if [[ $funcstack[1] == _balsactl ]]; then _balsactl; else compdef _balsactl balsactl; fi
`,
  ],
  [
    'fish',
    `function __balsactl_complete
    set -l words (commandline -opc)
    set -e words[1]
    set -l current (commandline -ct)
    set -g __balsactl_found (balsactl ${COMPLETE_COMMAND} $words "$current" 2>/dev/null)
    set -q __balsactl_found[1]
end
complete -c balsactl -f -n __balsactl_complete -a '$__balsactl_found'
`,
  ],
])

const VALUES: ReadonlyMap<string, readonly string[]> = new Map<string, readonly string[]>([
  ['--output', OUTPUT_FORMATS],
  ['--consistency', ['linearizable', 'lease', 'stale']],
  ['--only', ['puts', 'deletes']],
])

/** Returns the completions for the last element of `words`, which are the arguments after the program name. */
export function complete(program: Command, words: readonly string[]): string[] {
  const current = words.at(-1) ?? ''
  let command = program
  let needsValue: Option | undefined
  for (const word of words.slice(0, -1)) {
    if (word === '--') return []
    // Bash splits `--output=json` into three words.
    if (word === '=') continue
    if (needsValue !== undefined) needsValue = undefined
    else if (word.startsWith('-'))
      needsValue = command.options.find(({ required, short, long }) => required && [short, long].includes(word))
    else command = command.commands.find((child) => child.name() === word) ?? command
  }
  const candidates = needsValue === undefined ? namesOf(command, current.startsWith('-')) : (VALUES.get(needsValue.long ?? '') ?? [])
  return candidates.filter((candidate) => candidate.startsWith(current))
}

function namesOf(command: Command, isOption: boolean): readonly string[] {
  if (isOption) return [...command.options.flatMap(({ long }) => long ?? []), '--help']
  return command.registeredArguments[0]?.argChoices ?? command.commands.map((child) => child.name())
}
