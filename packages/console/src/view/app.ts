/** The console's entry point: the header, the screens and the polling loop. */
import { messageOf } from '@balsa/util/internal'
import type { ClusterReport } from '@balsa/server/internal'
import { readAddress } from '../address.js'
import { roleOf } from '../cluster.js'
import { Commands } from '../commands.js'
import { Gateway } from '../gateway.js'
import { parseMetrics } from '../metrics.js'
import { isDenied, needsLogin } from '../refusal.js'
import { Samples } from '../samples.js'
import { Value } from '../value.js'
import { clusterScreen } from './cluster-screen.js'
import type { Context, Screen, Seen } from './context.js'
import { showLogIn } from './dialogs.js'
import { button, h, setAttribute, setText } from './dom.js'
import { jobsScreen } from './jobs-screen.js'
import { keysScreen } from './keys-screen.js'
import { leasesScreen } from './leases-screen.js'
import { metricsScreen } from './metrics-screen.js'
import { otherMembers } from './other-members.js'
import { watchScreen } from './watch-screen.js'

const SCREENS = {
  cluster: { title: 'Cluster', make: clusterScreen },
  metrics: { title: 'Metrics', make: metricsScreen },
  keys: { title: 'Keys', make: keysScreen },
  watch: { title: 'Watch', make: watchScreen },
  leases: { title: 'Leases', make: leasesScreen },
  jobs: { title: 'Jobs', make: jobsScreen },
} as const
type ScreenName = keyof typeof SCREENS
const NAMES = Object.keys(SCREENS) as ScreenName[]

const POLL_MS = 2000
/** The timeout of a poll. It exceeds the time that the member itself waits for its peers' status. */
const TIMEOUT_MS = 4000

/** Returns the endpoints that `balsactl console` has added to the page, or else the page's host. An endpoint always needs a port. */
function endpoint(): string {
  const given = document.querySelector<HTMLMetaElement>('meta[name=balsa-endpoints]')
  if (given !== null) return given.content
  const { protocol, hostname, port } = location
  return protocol === 'https:' ? `https://${hostname}:${port || 443}` : `${hostname}:${port || 80}`
}

function createContext(isLoginWanted: Value<boolean>): Context {
  const gateway = new Gateway()
  const login = new Value(0)
  const userChanges = new Value(0)
  const askForLogin = (reason: string): void => {
    const { user } = gateway
    showLogIn(gateway, user === null ? reason : `${reason} Logging in as another user discards unsaved changes.`, () => {
      if (user !== null && user !== gateway.user) userChanges.set(userChanges.current + 1)
      login.set(login.current + 1)
    })
  }
  const explain = (error: unknown, attempt: string): string => {
    if (isDenied(error)) return `${gateway.user ?? 'This user'} has no permission to ${attempt}.`
    if (needsLogin(error)) {
      isLoginWanted.set(true)
      askForLogin(error.message)
    }
    return messageOf(error)
  }
  return {
    gateway,
    commands: new Commands(endpoint()),
    seen: new Value<Seen>({ report: null, trouble: null }),
    samples: new Samples(),
    sampledAtMs: new Value(Date.now()),
    mayChange: new Value(false),
    login,
    userChanges,
    askForLogin,
    explain,
  }
}

/** Polls the member, then schedules the next poll, so that polls never overlap on a slow member. */
async function poll(context: Context): Promise<void> {
  const { gateway, seen, samples, sampledAtMs } = context
  // Skip the poll while the page is hidden, to spare the cluster.
  if (!document.hidden) {
    try {
      const [text, metrics] = await Promise.all([gateway.page('console/cluster', TIMEOUT_MS), gateway.page('metrics', TIMEOUT_MS)])
      const report = JSON.parse(text) as ClusterReport
      const nowMs = Date.now()
      samples.add(nowMs, parseMetrics(metrics))
      const responder = report.members.find(({ id }) => id === report.askedId)
      const leader = report.members.find(({ id }) => id === report.leaderId)
      samples.lead(nowMs, responder?.status?.term ?? 0, leader?.name ?? null)
      seen.set({ report, trouble: null })
      sampledAtMs.set(nowMs)
    } catch (error) {
      seen.set({ report: seen.current.report, trouble: messageOf(error) })
    }
  }
  setTimeout(() => void poll(context), POLL_MS)
}

function header(context: Context, isLoginWanted: Value<boolean>, links: readonly HTMLElement[]): HTMLElement {
  const { gateway, seen, mayChange, login } = context
  const who = h('p', { class: 'who' })
  seen.watch(({ report, trouble }) => {
    const responder = report?.members.find(({ id }) => id === report.askedId)
    const role = responder === undefined ? '' : `, ${roleOf(responder)}`
    setText(who, trouble !== null ? `${responder?.name ?? location.host}: no answer` : `${responder?.name ?? ''}${role}`)
    setAttribute(who, 'data-level', trouble === null ? 'none' : 'bad')
    document.title = responder === undefined ? 'Balsa' : `${responder.name} – Balsa`
  })
  const allow = h('input', { type: 'checkbox', role: 'switch', onchange: () => mayChange.set(allow.checked) })
  const logIn = button('', () => {
    const reason = gateway.user === null ? 'This cluster requires a login.' : `You are logged in as ${gateway.user}.`
    context.askForLogin(reason)
  })
  // A reload discards the token, and the values, events and leases that this user has read.
  const logOut = button('', () => location.reload())
  isLoginWanted.watch((isWanted) => (logIn.hidden = !isWanted))
  login.watch(() => {
    logOut.hidden = gateway.user === null
    setText(logIn, gateway.user === null ? 'Log in …' : 'Change user …')
    setText(logOut, `Log out ${gateway.user ?? ''}`)
  })
  const right = h('div', { class: 'row right' }, logIn, logOut, h('label', { class: 'check' }, allow, 'Allow changes'))
  return h('header', {}, h('strong', { class: 'brand' }, 'Balsa'), who, h('nav', { 'aria-label': 'Screens' }, ...links), right)
}

function start(): void {
  const isLoginWanted = new Value(false)
  const context = createContext(isLoginWanted)
  const made = new Map<ScreenName, Screen>()
  const main = h('main', {}, otherMembers(context))
  const links = NAMES.map((name) => h('a', { href: `#${name}` }, SCREENS[name].title))
  const show = (): void => {
    const address = readAddress(location.hash)
    const wanted = NAMES.find((name) => name === address.screen) ?? 'cluster'
    const screen = made.get(wanted) ?? SCREENS[wanted].make(context)
    const wasHidden = !screen.element.checkVisibility()
    // Screens are hidden, not removed, so that a watch keeps running and unsaved edits survive.
    if (!made.has(wanted)) main.append(screen.element)
    made.set(wanted, screen)
    for (const [name, { element }] of made) element.hidden = name !== wanted
    NAMES.forEach((name, at) => {
      const link = links[at]
      if (link === undefined) return
      setAttribute(link, 'aria-current', name === wanted ? 'page' : false)
      // Update the navigation link, so that the user later returns to the same folder and key on this screen.
      if (name === address.screen) link.href = location.hash
    })
    screen.show?.(address, wasHidden)
  }
  document.body.append(header(context, isLoginWanted, links), main)
  addEventListener('hashchange', show)
  show()
  void poll(context)
}

start()
