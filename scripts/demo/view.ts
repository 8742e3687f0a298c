/** The demo's output: a live table on a terminal, and plain lines otherwise. */
import type { LocalCluster } from '../../tests/support/local-cluster.mjs'
import type { Journal } from '../../tests/support/journal.mjs'

const TABLE_EVERY_MS = 250
const LINE_EVERY_MS = 2_000
const TITLES = ['member', 'role', 'term', 'commit', 'applied', 'pid']

function align(rows: readonly (readonly string[])[]): string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)))
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  )
}

export class DemoView {
  #out
  #live
  /** The number of table lines on screen, which the next draw erases. */
  #drawn = 0
  #timer: NodeJS.Timeout | undefined
  #startedAt = performance.now()

  constructor(out: NodeJS.WriteStream) {
    this.#out = out
    this.#live = out.isTTY === true && process.env.CI === undefined
  }

  #erase() {
    if (this.#drawn > 0) this.#out.write(`\u001b[${this.#drawn}A\u001b[J`)
    this.#drawn = 0
  }

  say(text: string) {
    this.#erase()
    const seconds = ((performance.now() - this.#startedAt) / 1000).toFixed(1).padStart(5)
    this.#out.write(`${seconds} s  ${text}\n`)
  }

  introduce(cluster: LocalCluster, directory: string, writers: number) {
    const rows = cluster.members.map((member) => [
      member.name,
      `pid ${member.child?.pid}`,
      `clients ${member.endpoint}`,
      `peers 127.0.0.1:${member.peerPort}`,
      `data ${member.dataDir}`,
    ])
    const [count, verb] = rows.length === 1 ? ['One member', 'is'] : [`${rows.length} members`, 'are']
    this.say(`${count} ${verb} running, each a process of its own with its data on disk (${directory}):`)
    for (const line of align(rows)) this.say(`  ${line}`)
    this.say(`${writers} writers append numbered tokens continuously, each through a session (exactly once).`)
  }

  watch(cluster: LocalCluster, journal: Journal) {
    // Plain lines have no column headers, so name the columns once.
    if (!this.#live) this.say(`Then, for each member: ${TITLES.slice(0, 5).join(', ')}.`)
    let busy = false
    const show = async () => {
      if (busy) return
      busy = true
      const rows = await this.#rows(cluster)
      busy = false
      if (this.#timer === undefined) return
      if (this.#live) this.#draw(rows, journal)
      else
        this.say(
          `  ${rows
            .slice(1)
            .map((row) => row.slice(0, 5).join(' '))
            .join(' | ')} | acknowledged ${journal.acknowledged}`,
        )
    }
    this.#timer = setInterval(() => void show(), this.#live ? TABLE_EVERY_MS : LINE_EVERY_MS)
  }

  async #rows(cluster: LocalCluster) {
    const rows = [[...TITLES]]
    for (const member of cluster.members) {
      const status = await cluster.status(member)
      const state = member.child === null ? 'down' : member.paused ? 'paused' : 'starting'
      const pid = String(member.child?.pid ?? '-')
      if (status === null) rows.push([member.name, state, '-', '-', '-', pid])
      else rows.push([member.name, status.role, ...[status.term, status.commitIndex, status.appliedIndex].map(String), pid])
    }
    return rows
  }

  #draw(rows: readonly (readonly string[])[], journal: Journal) {
    this.#erase()
    const lines = ['', ...align(rows).map((line) => `    ${line}`), `    acknowledged writes: ${journal.acknowledged}`]
    this.#out.write(`${lines.join('\n')}\n`)
    this.#drawn = lines.length
  }

  /** Stops and erases the live table. */
  end() {
    clearInterval(this.#timer)
    this.#timer = undefined
    this.#erase()
  }

  prove({
    proof,
    faults,
    holds,
    members,
  }: {
    proof: Awaited<ReturnType<Journal['verify']>>
    faults: readonly { what: string; gapMs: number }[]
    holds: boolean
    members: readonly ({ stateHash: string; appliedIndex: number } | null)[]
  }) {
    const write = (text: string) => this.#out.write(`${text}\n`)
    write('')
    write('Proof, from a linearizable read of everything that was written:')
    const rows = [
      ['acknowledged writes', String(proof.acknowledged)],
      ['lost', String(proof.lost)],
      ['duplicated', String(proof.duplicated)],
      ['out of order', String(proof.disordered)],
      ['never accepted, but there', String(proof.foreign)],
      ['outcome unknown to the writer', String(proof.unknown)],
      ...faults.map(({ what, gapMs }) => [`longest interruption: ${what}`, `${gapMs.toFixed(0)} ms`]),
    ]
    for (const line of align(rows)) write(`  ${line}`)
    const [first] = members
    const same = members.every((member) => member?.stateHash === first?.stateHash)
    write(
      `  state of all members at index ${first?.appliedIndex}: ${same ? 'the same' : 'DIFFERENT'} (${members.map((member) => member?.stateHash).join(' ')})`,
    )
    for (const problem of proof.problems.slice(0, 20)) write(`  ! ${problem}`)
    write('')
    write(holds ? 'The proof holds: nothing acknowledged was lost, nothing was done twice.' : 'THE PROOF DOES NOT HOLD.')
  }

  keepRunning(cluster: LocalCluster, directory: string) {
    const endpoints = cluster.endpoints.join(',')
    const [first] = cluster.members
    const pids = cluster.members.map((member) => member.child?.pid).join(' ')
    this.#out.write(`
The cluster keeps running. Try next:

  npx --no-install balsactl --endpoints ${endpoints} status
  npx --no-install balsactl --endpoints ${endpoints} put greeting hello
  npx --no-install balsactl --endpoints ${endpoints} get greeting
  curl http://${first?.endpoint}/readyz
  http://${first?.endpoint}/   in a browser: the console
  kill -9 ${first?.child?.pid}

Restart a member with the same flags:

  npx --no-install balsad ${first === undefined ? '' : cluster.flags(first).join(' ')}

Stop everything and delete the data:

  kill ${pids}; rm -r ${directory}
`)
  }
}
