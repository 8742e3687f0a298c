/** A notice on every screen while this page's member cannot serve. It links to the same screen at the other members. */
import type { Context } from './context.js'
import { h, setChildren, setText } from './dom.js'

export const consoleAt = (clientAddress: string): string => `${location.protocol}//${clientAddress}/console`

export function otherMembers({ seen }: Context): HTMLElement {
  const text = h('span')
  const links = h('span', { class: 'links' })
  const element = h('p', { class: 'verdict notice', 'data-level': 'bad', role: 'status', hidden: true }, text, links)
  const show = (): void => {
    const { report, trouble } = seen.current
    const own = report?.members.find(({ id }) => id === report.askedId)
    const others = report?.members.filter((member) => member !== own && member.clientAddress !== '' && member.kind !== 'witness') ?? []
    element.hidden = trouble === null && report?.ready !== false
    if (element.hidden) return
    const problem = trouble ?? `${own?.name ?? 'This member'} is not ready: ${report?.reason}.`
    setText(text, others.length === 0 ? problem : `${problem} Open the console of another member:`)
    const made = others.map(({ name, clientAddress }) =>
      h('a', { rel: 'noreferrer', href: consoleAt(clientAddress) + location.hash }, name),
    )
    // Keep an unchanged link, which may have the focus.
    const kept = made.map((link) => [...links.children].find((old) => old.isEqualNode(link)) ?? link)
    setChildren(links, kept)
  }
  seen.watch(show)
  addEventListener('hashchange', show)
  return element
}
