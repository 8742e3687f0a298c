/** Adds members' names to the ids in errors and log lines. The layers that write those texts know only ids. */
import { type Configuration, formatId, type Member } from './types.js'

/** An id that stands alone. One in parentheses has its name already, and one in a path or in quotes is not ours to change. */
const BARE_ID = /(?<=^| )[0-9a-f]{12,16}(?=$|[ ,:;])/g

type Named = Pick<Member, 'id' | 'name'>
type Log = (fields: object, message: string) => void
type Logger = Readonly<Record<'debug' | 'info' | 'warn' | 'error', Log>>

/** Returns `name (id)`, or the id of a member without a known name. */
export const describeId = (members: readonly Named[], id: number): string => new MemberNames(members).inText(formatId(id))

/** Replaces the member ids in a message, decimal or hexadecimal, with the members' names. */
export const withNames = ({ members }: Configuration, text: string): string =>
  members.reduce(
    (result, { id, name }) =>
      name === ''
        ? result
        : result
            .replaceAll(`${name} (${formatId(id)})`, name)
            .replaceAll(String(id), name)
            .replaceAll(formatId(id), name),
    text,
  )

export class MemberNames {
  readonly #names = new Map<string, string>()

  constructor(members: readonly Named[] = []) {
    this.learn(members)
  }

  /** Names are never forgotten, because a removed member may still connect. */
  learn(members: readonly Named[]): void {
    for (const { id, name } of members) if (name !== '') this.#names.set(formatId(id), name)
  }

  inText(text: string): string {
    return text.replace(BARE_ID, (id) => (this.#names.has(id) ? `${this.#names.get(id)} (${id})` : id))
  }

  /** A field that is an id keeps its value for programs, and gains a neighbor: `peer` gets `peerName`, and `memberId` `memberName`. */
  inLog(logger: Logger): Logger {
    const named = ([key, value]: [string, unknown]): [string, unknown][] => {
      if (typeof value !== 'string') return [[key, value]]
      const name = this.#names.get(value)
      if (name === undefined) return [[key, this.inText(value)]]
      return Object.entries({ [key]: value, [`${key.replace(/Id$/, '')}Name`]: name })
    }
    const at =
      (level: keyof Logger): Log =>
      (fields, message) =>
        logger[level](Object.fromEntries(Object.entries(fields).flatMap(named)), this.inText(message))
    // Debug lines are frequent, and usually discarded.
    return { debug: (fields, message) => logger.debug(fields, message), info: at('info'), warn: at('warn'), error: at('error') }
  }
}
