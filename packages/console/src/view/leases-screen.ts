/** The leases screen: each lease with its remaining time and keys. */
import { showKey } from '../bytes.js'
import { formatDuration, plural } from '../format.js'
import { Refused } from '../gateway.js'
import { type Lease, type LeasePage, readLeases, revokeLease } from '../leases.js'
import type { Context, Screen } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, h, setChildren, setText, table, tableRow } from './dom.js'

const COLUMNS = ['Lease', 'Left', 'Keys', ''] as const
/** The most leases shown, because each lease takes its own request. */
const MAX_LEASES = 50
const MAX_KEYS = 10

export function leasesScreen(context: Context): Screen {
  const { gateway, commands, sampledAtMs, mayChange, explain, login } = context
  const status = h('p', { class: 'note', role: 'status' }, 'Loading …')
  const { element: list, body } = table('Leases', COLUMNS, ' leases')
  list.hidden = true
  const about = h(
    'p',
    { class: 'note' },
    'Keys attached to a lease are deleted when it expires. Locks, leader election and presence use leases.',
  )
  const element = h('div', {}, h('h1', {}, 'Leases'), about, status, list, commandLine(commands.leases()))
  const rows = new Map<string, LeaseRow>()
  let isLoading = false
  /** Set when a load needs a login. It stops automatic refreshes, which would keep reopening the login dialog. */
  let isRefused = false
  const show = ({ leases, total }: LeasePage): void => {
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
    setText(
      status,
      total === 0 ? 'No leases.' : `${plural(total, 'lease')}.${total > MAX_LEASES ? ` The first ${MAX_LEASES} are shown.` : ''}`,
    )
  }
  const load = async (): Promise<void> => {
    if (isLoading) return
    isLoading = true
    isRefused = false
    try {
      show(await readLeases(gateway, MAX_LEASES))
    } catch (error) {
      isRefused = error instanceof Refused && error.wantsLogin
      setText(status, `The leases cannot be read: ${explain(error)}`)
    } finally {
      isLoading = false
    }
  }
  const isShown = (): boolean => element.isConnected && !element.hidden
  sampledAtMs.watch(() => {
    if (isShown() && !isRefused) void load()
  })
  login.watch(() => {
    if (isShown()) void load()
  })
  // Use one listener for all rows, because a listener per row would never be removed.
  mayChange.watch((may) => {
    for (const row of rows.values()) row.allow(may)
  })
  return { element, show: () => void load() }
}

class LeaseRow {
  readonly element: HTMLElement
  readonly #left = h('span')
  readonly #keys = h('ul', { class: 'held' })
  readonly #revoke: HTMLButtonElement
  #lease: Lease | null = null

  constructor({ gateway, commands, explain }: Context, id: string, load: () => Promise<void>) {
    const trouble = h('span', { class: 'trouble', role: 'alert' })
    this.#revoke = button('Revoke …', async () => {
      const count = this.#lease?.keys?.length ?? null
      const ending = count === null ? 'Its keys are' : `Its ${plural(count, 'key')} ${count === 1 ? 'is' : 'are'}`
      const agreed = await confirm({
        title: `Revoke ${id}?`,
        text: `${ending} deleted at once. A client that holds a lock or leadership through it loses that and is notified.`,
        act: 'Revoke it',
        more: commandLine(commands.revokeLease(id)),
      })
      if (!agreed) return
      await revokeLease(gateway, id).then(load, (error: unknown) => setText(trouble, explain(error)))
    })
    const cells = [h('code', {}, id), this.#left, this.#keys, h('span', {}, this.#revoke, trouble)]
    this.element = tableRow(COLUMNS, cells)
  }

  allow(may: boolean): void {
    this.#revoke.hidden = !may
  }

  show(lease: Lease): void {
    this.#lease = lease
    const { leftSeconds, grantedSeconds, keys } = lease
    setText(this.#left, `${formatDuration(leftSeconds)} of ${formatDuration(grantedSeconds)}`)
    const names = keys === null ? ['Permission denied.'] : keys.slice(0, MAX_KEYS).map(showKey)
    if (keys !== null && keys.length > MAX_KEYS) names.push(`and ${plural(keys.length - MAX_KEYS, 'other')}`)
    if (names.length === 0) names.push('none')
    if (names.join('\n') !== [...this.#keys.children].map(({ textContent }) => textContent).join('\n'))
      this.#keys.replaceChildren(...names.map((name) => h('li', {}, name)))
  }
}
