/** The leases screen: each lease with its remaining time and keys. */
import { showKey } from '../bytes.js'
import { formatDuration, plural } from '../format.js'
import { type Lease, type LeasePage, readLease, readLeases, revokeLease } from '../leases.js'
import type { Context, Screen } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, h, setChildren, setText, table, tableRow } from './dom.js'
import { Loader } from './loader.js'
import { Pager } from './pager.js'

const COLUMNS = ['Lease', 'Left', 'Keys', ''] as const
/** Each lease of a page takes its own request. */
const PAGE_LEASES = 50
const FIRST_KEYS = 10
const MORE_KEYS = 100

export function leasesScreen(context: Context): Screen {
  const { gateway, commands, mayChange, explain } = context
  const status = h('p', { class: 'note', role: 'status' }, 'Loading …')
  const { element: list, body } = table('Leases', COLUMNS, ' leases')
  list.hidden = true
  const about = h(
    'p',
    { class: 'note' },
    'Keys attached to a lease are deleted when it expires. Locks, leader election and presence use leases.',
  )
  const load = (): Promise<void> => loader.load()
  const pager = new Pager<string>('Pages of leases', load)
  const element = h('div', {}, h('h1', {}, 'Leases'), about, status, list, pager.element, commandLine(commands.leases()))
  const rows = new Map<string, LeaseRow>()
  const showRows = (leases: readonly Lease[], next: string | null): void => {
    for (const id of rows.keys()) if (!leases.some((lease) => lease.id === id)) rows.delete(id)
    const shown = leases.map((lease) => {
      const row = rows.get(lease.id) ?? new LeaseRow(context, lease.id, load)
      rows.set(lease.id, row)
      row.show(lease)
      row.allow(mayChange.current)
      return row.element
    })
    setChildren(body, shown)
    list.hidden = leases.length === 0
    pager.show(next)
  }
  const loader: Loader<LeasePage> = new Loader(context, {
    screen: element,
    isPolled: true,
    read: () => readLeases(gateway, PAGE_LEASES, pager.start ?? ''),
    show({ leases, total, next }) {
      showRows(leases, next)
      setText(status, `${total === 0 ? 'No leases' : plural(total, 'lease')}.${pager.text}`)
    },
    clear() {
      showRows([], null)
      setText(status, 'Loading …')
    },
    fail(error) {
      setText(status, `The leases cannot be listed. ${explain(error, 'read the keys of every lease')}`)
    },
  })
  // Use one listener for all rows, because a listener per row would never be removed.
  mayChange.watch((may) => {
    for (const row of rows.values()) row.allow(may)
  })
  return { element, show: () => void load() }
}

const namesOf = ({ keys }: Lease): string | undefined => keys?.map(showKey).sort().join('\n')

/** Asks again if the lease's keys have changed while the dialog was open. */
async function confirmAndRevoke(context: Context, lease: Lease | null, remark = ''): Promise<void> {
  if (lease === null) return
  const { gateway, commands } = context
  const count = lease.keys?.length ?? null
  const ending = count === null ? 'Its keys are' : `Its ${plural(count, 'key')} ${count === 1 ? 'is' : 'are'}`
  const agreed = await confirm({
    title: `Revoke ${lease.id}?`,
    text: `${remark}${ending} deleted at once. A client that holds a lock or leadership through it loses that and is notified.`,
    act: 'Revoke it',
    more: commandLine(commands.revokeLease(lease.id)),
  })
  if (!agreed) return
  const now = await readLease(gateway, lease.id)
  if (now !== null && namesOf(now) === namesOf(lease)) await revokeLease(gateway, lease.id)
  else await confirmAndRevoke(context, now, 'The keys of this lease have changed meanwhile. ')
}

class LeaseRow {
  readonly element: HTMLElement
  readonly #left = h('span')
  readonly #keys = h('ul', { class: 'held' })
  readonly #more = button('', () => {
    this.#shownKeys += MORE_KEYS
    if (this.#lease !== null) this.show(this.#lease)
  })
  readonly #revoke: HTMLButtonElement
  #shownKeys = FIRST_KEYS
  #lease: Lease | null = null

  constructor(context: Context, id: string, load: () => Promise<void>) {
    const trouble = h('span', { class: 'trouble', role: 'alert' })
    this.#revoke = button('Revoke …', async () => {
      setText(trouble, '')
      const fail = (error: unknown): void => setText(trouble, context.explain(error, 'delete all keys of this lease'))
      await confirmAndRevoke(context, this.#lease).catch(fail)
      await load()
    })
    const cells = [h('code', {}, id), this.#left, h('div', {}, this.#keys, this.#more), h('span', {}, this.#revoke, trouble)]
    this.element = tableRow(COLUMNS, cells)
  }

  allow(may: boolean): void {
    this.#revoke.hidden = !may
  }

  show(lease: Lease): void {
    this.#lease = lease
    const { leftSeconds, grantedSeconds, keys } = lease
    setText(this.#left, `${formatDuration(leftSeconds)} of ${formatDuration(grantedSeconds)}`)
    const names = keys === null ? ['You have no permission to read all of them.'] : keys.slice(0, this.#shownKeys).map(showKey)
    const others = (keys?.length ?? 0) - this.#shownKeys
    this.#more.hidden = others <= 0
    setText(this.#more, `Show more (${plural(others, 'other')})`)
    if (names.length === 0) names.push('none')
    if (names.join('\n') !== [...this.#keys.children].map(({ textContent }) => textContent).join('\n'))
      this.#keys.replaceChildren(...names.map((name) => h('li', {}, name)))
  }
}
