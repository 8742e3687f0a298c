import { nearest } from '@balsa/util/internal'
import { readConfigFile } from './config-file.js'
import { environmentName, FLAG_NAMES, FLAGS, isFlagName } from './flags.js'
import { foreignFlag, NEW_NAMES } from './foreign-flags.js'
import { configError, quoted, type Setting, Settings } from './settings.js'

export type Environment = Readonly<Record<string, string | undefined>>

/** balsad does not warn about these variables, because one environment file often serves both balsad and balsactl. */
const VARIABLES_OF_BALSACTL = ['BALSA_ENDPOINTS', 'BALSA_USER', 'BALSA_PASSWORD']

/**
 * Reads all settings, or throws CONFIG. The command line overrides `BALSA_` variables, which override `ETCD_` variables. As in etcd, a
 * config file replaces etcd's flags and variables. A deployment that has both thus gets the data directory and listeners that etcd used.
 */
export function readSettings(args: readonly string[], environment: Environment): Settings {
  const warnings: string[] = []
  const given = [
    ...fromEnvironment(environment, 'ETCD_', warnings),
    ...fromEnvironment(environment, 'BALSA_', warnings),
    ...fromArguments(args, warnings),
  ]
  const settings = new Settings(given, warnings)
  for (const setting of settings.all) requireCleanText(setting)
  const file = settings.path('config-file')
  if (file === null) return settings
  const applies = ({ name, source }: Setting): boolean =>
    name === 'config-file' || source.startsWith('BALSA_') || (isFlagName(name) && FLAGS[name].balsaOnly === true)
  for (const setting of given)
    if (!applies(setting)) warnings.push(`${setting.source} is ignored because --config-file is set: move it into ${file}`)
  return new Settings([...readConfigFile(file, warnings), ...given.filter(applies)], warnings)
}

/** Refuses a value that contains a line break. Trimming is unsafe: an existing data directory's name may end in that line break. */
function requireCleanText({ name, text, source }: Setting): void {
  // Lists are trimmed item by item, so they may span lines.
  if (!isFlagName(name) || FLAGS[name].value.endsWith('...') || !/[\r\n]/.test(text)) return
  throw configError(
    `${source} contains a ${text.includes('\r') ? 'carriage return' : 'line break'}: ${quoted(text)}`,
    'Remove it. If the value comes from a file with CRLF line endings, convert the file to LF.',
  )
}

function fromEnvironment(environment: Environment, prefix: 'ETCD_' | 'BALSA_', warnings: string[]): readonly Setting[] {
  const settings: Setting[] = []
  for (const [variable, text] of Object.entries(environment)) {
    // Strip a byte order mark, which an environment file adds to its first variable name.
    const source = variable.replace(/^\ufeff/, '')
    // Skip empty ETCD_ variables, as etcd does: its sample files list every variable.
    if (text === undefined || !source.startsWith(prefix) || (text === '' && prefix === 'ETCD_')) continue
    const written = source.slice(prefix.length).toLowerCase().replaceAll('_', '-')
    const name = NEW_NAMES.get(written) ?? written
    if (name !== written) settings.unshift({ name, text, source })
    else if (isFlagName(name) || (prefix === 'ETCD_' && foreignFlag(name) !== null)) settings.push({ name, text, source })
    // The nearest name would be BALSA_INSECURE.
    else if (source === 'BALSA_SECRET') warnings.push('balsad does not read BALSA_SECRET: give it a secret with --peer-secret-file')
    // Do not warn about the NAME_PORT and NAME_SERVICE variables that Kubernetes adds for every Service.
    else if (!VARIABLES_OF_BALSACTL.includes(source) && !/_(?:PORT|SERVICE)(?:_|$)/.test(source)) {
      const meant = nearest(
        source,
        FLAG_NAMES.filter((flag) => prefix === 'BALSA_' || FLAGS[flag].balsaOnly !== true).map((flag) =>
          environmentName(flag).replace('BALSA_', prefix),
        ),
      )
      // Warn about an unknown ETCD_ variable only if it looks misspelt, because container images define their own.
      if (meant !== null || prefix === 'BALSA_')
        warnings.push(`environment variable ${source} is not known${meant === null ? '' : `: did you mean ${meant}?`}`)
    }
  }
  return settings
}

function fromArguments(args: readonly string[], warnings: string[]): readonly Setting[] {
  const settings: Setting[] = []
  for (let at = 0; at < args.length; at++) {
    const [, written, value] = /^--?(\w[\w-]*)(?:=([\s\S]*))?$/.exec(args[at] ?? '') ?? []
    if (written === undefined)
      throw configError(`unexpected argument ${quoted(args[at] ?? '')}`, 'balsad takes flags only; see balsad --help')
    const name = NEW_NAMES.get(written) ?? written
    if (!isFlagName(name) && foreignFlag(name) === null) {
      const meant = name === 'config' ? 'config-file' : nearest(name, FLAG_NAMES)
      throw configError(
        `unknown flag --${name.slice(0, 100)}${meant === null ? '' : `: did you mean --${meant}?`}`,
        'balsad --help lists all flags',
      )
    }
    const text = value ?? (takesNext(name, args[at + 1]) ? (args[++at] ?? '') : 'true')
    if (settings.some((earlier) => earlier.name === name)) warnings.push(`--${name} is given more than once: the last value is used`)
    settings.push({ name, text, source: `--${name}` })
  }
  return settings
}

/** Whether the next argument is the flag's value. */
function takesNext(name: string, next: string | undefined): boolean {
  if (!isFlagName(name)) return next !== undefined && !/^--?[a-z]/.test(next)
  if (FLAGS[name].kind === 'boolean') return /^(?:true|false)$/i.test(next ?? '')
  if (next === undefined || /^--[a-z]/.test(next)) throw configError(`--${name} needs a value: <${FLAGS[name].value}>`)
  return true
}

/** Warns about every etcd flag that has no effect, and throws CONFIG for one that is unsafe to ignore. Never prints the values. */
export function checkForeignFlags(settings: Settings, isRestart: boolean): void {
  for (const { name, text, source } of settings.all) {
    const foreign = foreignFlag(name)
    if (foreign === null) continue
    if (foreign.refused === undefined) settings.warnings.push(`${source} is ignored: ${foreign.reason}`)
    else if (/^(?:false|f|0|off|)$/i.test(text.trim())) continue
    else if (foreign.refused === 'atBootstrap' && isRestart) settings.warnings.push(`${source} is ignored: the cluster already exists`)
    else throw configError(`${source} is not supported: ${foreign.reason}`)
  }
}
