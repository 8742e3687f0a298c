/**
 * The jobs screen: queues, schedules and the selected queue's jobs. The URL fragment is `#jobs/NAMESPACE?key=QUEUE`.
 * Without a namespace, it lists the queues of all.
 */
import type { JobInfo } from '@balsa/kv'
import { CRON_PREFIX, Layout, QueueManager, type QueueSummary } from '@balsa/kv/internal'
import { type Address, addressOf } from '../address.js'
import { formatCount, formatDuration, plural } from '../format.js'
import { transactOver } from '../jobs.js'
import { findNamespaces, type NamespacedQueue, type Namespaces, prefixOf, type QueuePage, readQueues } from '../namespaces.js'
import type { Context, Screen } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, h, setAttribute, setChildren, setText, table, tableRow } from './dom.js'
import { Loader } from './loader.js'
import { Pager } from './pager.js'

const QUEUE_COLUMNS = ['Queue', 'Waiting', 'Oldest', 'Running', 'Dead', 'Workers'] as const
const SCHEDULE_COLUMNS = ['Schedule', 'Pattern', 'Last run', 'Next run', 'Overdue', 'Waiting', 'Running', 'Dead', 'Workers'] as const
const JOB_COLUMNS = ['Job', 'State', 'Failures', 'Details', ''] as const
/** Each queue of a page takes one or two requests per refresh. */
const PAGE_QUEUES = 100
/** The search for namespaces reads many keys, so refreshes reuse its result for this long. */
const SEARCH_REUSE_MS = 30_000
/** A healthy tick starts within this time. */
const OVERDUE_MS = 2000
/** A page has this many jobs in each state. */
const PAGE_JOBS = 20
const STATES = ['running', 'dead', 'waiting'] as const
const DELETED = 'The job and its payload are deleted.'
const ABORTED = 'Its handler is aborted, and cannot commit.'

interface JobPage {
  readonly jobs: readonly JobInfo<unknown>[]
  /** How many jobs of each state the next page skips; null on the last page. */
  readonly next: number | null
}

interface Loaded {
  readonly queues: QueuePage
  readonly jobs: JobPage
  /** Whether the search for namespaces has covered the whole store. */
  readonly isComplete: boolean
}

type Cell = string | HTMLElement

const timeText = (timeMs: number | null): string =>
  timeMs === null ? 'never' : new Date(timeMs).toLocaleString('sv', { timeZoneName: 'short' })

/** A payload may have a megabyte, so the text is rendered only when the user opens it. */
function folded(summary: string, text: () => string): HTMLElement {
  const body = h('pre', { tabindex: 0 })
  return h('details', {}, h('summary', { onclick: () => setText(body, text()) }, summary), body)
}

/** A table that keeps the elements of unchanged rows, so that focus, selection and open details survive a refresh. */
class Rows<Item> {
  readonly element: HTMLElement
  readonly #body: HTMLElement
  readonly #columns: readonly string[]
  readonly #cellsOf: (item: Item) => readonly Cell[]
  #rows = new Map<string, HTMLElement>()

  constructor(label: string, columns: readonly string[], cellsOf: (item: Item) => readonly Cell[]) {
    const { element, body } = table(label, columns, ' jobs')
    this.element = element
    this.#body = body
    this.#columns = columns
    this.#cellsOf = cellsOf
    element.hidden = true
  }

  /** Shows a row per item. A row is rebuilt only if its item or `context` has changed. */
  show(items: readonly Item[], context: unknown): void {
    const rowOf = (item: Item): HTMLElement =>
      tableRow(
        this.#columns,
        this.#cellsOf(item).map((cell) => (typeof cell === 'string' ? h('span', {}, cell) : cell)),
      )
    const entries = items.map((item) => {
      const key = JSON.stringify([item, context])
      return [key, this.#rows.get(key) ?? rowOf(item)] as const
    })
    this.#rows = new Map(entries)
    setChildren(this.#body, [...this.#rows.values()])
    this.element.hidden = items.length === 0
  }
}

class JobsScreen implements Screen {
  readonly element: HTMLElement
  readonly #context: Context
  readonly #field = h('input', { autocapitalize: 'none', spellcheck: 'false', placeholder: 'all' })
  readonly #status = h('p', { class: 'note', role: 'status' }, 'Loading …')
  readonly #title = h('h2', { tabindex: -1 })
  readonly #section = h('section', { class: 'queue' })
  readonly #about = h('p', { class: 'note' })
  readonly #trouble = h('p', { class: 'trouble', role: 'alert' })
  readonly #command = h('div')
  readonly #queues = new Rows<NamespacedQueue>('Queues', QUEUE_COLUMNS, (queue) => [
    this.#link(queue, queue.name),
    formatCount(queue.waiting),
    queue.oldestMs === 0 ? '–' : formatDuration(queue.oldestMs / 1000),
    ...this.#counts(queue),
  ])
  readonly #schedules = new Rows<NamespacedQueue>('Schedules', SCHEDULE_COLUMNS, (queue) => [
    this.#link(queue, queue.name.slice(CRON_PREFIX.length)),
    h('code', {}, `${queue.schedule?.pattern} ${queue.schedule?.timeZone}`),
    timeText(queue.schedule?.lastMs ?? null),
    timeText(queue.schedule?.nextMs ?? null),
    queue.oldestMs < OVERDUE_MS ? '–' : h('span', { class: 'health', 'data-level': 'warn' }, formatDuration(queue.oldestMs / 1000)),
    formatCount(queue.waiting),
    ...this.#counts(queue),
  ])
  readonly #jobs = new Rows<JobInfo<unknown>>('Jobs', JOB_COLUMNS, (job) => this.#jobCells(job))
  readonly #all = h('a', { href: addressOf('jobs', '') }, 'All namespaces')
  #search: (Namespaces & { readonly atMs: number }) | null = null
  #namespace = ''
  #selected = ''
  /** Whether the selected queue's jobs must be scrolled into view once they are loaded. */
  #isOpening = false
  readonly #queuePager = new Pager<NamespacedQueue>('Pages of queues', () => this.#loader.load())
  readonly #jobPager = new Pager<number>('Pages of jobs', () => this.#loader.load())
  /** Off by default, because listing a group reads the keys of all its jobs. */
  readonly #whole = h('input', { type: 'checkbox', onchange: () => this.#restartJobs() })
  readonly #wholeLabel = h('label', { class: 'check' }, this.#whole, 'Also jobs that wait behind another of their group')
  readonly #loader: Loader<Loaded>

  constructor(context: Context) {
    this.#context = context
    const open = (event: Event): void => {
      event.preventDefault()
      location.hash = addressOf('jobs', this.#field.value)
    }
    const form = h(
      'form',
      { class: 'row', onsubmit: open },
      h('h1', {}, 'Jobs'),
      h('label', {}, 'Namespace', this.#field),
      h('button', {}, 'Open'),
      this.#all,
    )
    const queues = [this.#status, this.#queues.element, this.#schedules.element, this.#queuePager.element]
    const jobs = [this.#title, this.#wholeLabel, this.#about, this.#trouble, this.#jobs.element, this.#jobPager.element]
    this.#section.append(...jobs)
    this.element = h('div', {}, form, ...queues, this.#section, this.#command)
    // This listener must run before the loader's, because another user may read other namespaces.
    context.login.watch(() => (this.#search = null))
    this.#loader = new Loader(context, {
      screen: this.element,
      isPolled: true,
      read: () => this.#read(),
      show: (loaded) => this.#showLoaded(loaded),
      clear: () => this.#clear(),
      fail: (error) => this.#showFailure(error),
    })
    // Hide the buttons instead of rebuilding the rows, which would close an open payload.
    context.mayChange.watch((may) => setAttribute(this.#jobs.element, 'data-read-only', !may))
  }

  show({ place: namespace, key: queue }: Address): void {
    if (namespace !== this.#namespace) this.#queuePager.reset()
    this.#namespace = this.#field.value = namespace
    this.#selected = queue
    this.#isOpening = queue !== ''
    this.#all.hidden = namespace === ''
    this.#wholeLabel.hidden = queue === ''
    if (queue === '') this.#search = null
    setText(this.#title, queue === '' ? '' : `Jobs of ${queue}`)
    this.#command.replaceChildren(
      commandLine(this.#context.commands.jobs(queue === '' ? 'list' : 'show', namespace, queue === '' ? [] : [queue])),
    )
    this.#restartJobs()
  }

  #restartJobs(): void {
    this.#jobs.show([], null)
    this.#jobPager.reset()
    for (const element of [this.#about, this.#trouble]) setText(element, '')
    void this.#loader.load()
  }

  async #read(): Promise<Loaded> {
    const { names, isComplete } = this.#namespace === '' ? await this.#findNamespaces() : { names: [this.#namespace], isComplete: true }
    // If the user may read no namespace, the member's refusal explains that.
    const reading = readQueues(this.#context.gateway, names.length === 0 ? [''] : names, PAGE_QUEUES, this.#queuePager.start)
    const [queues, jobs] = await Promise.all([reading, this.#readJobs()])
    return { queues, jobs, isComplete }
  }

  async #findNamespaces(): Promise<Namespaces> {
    const atMs = Date.now()
    if (this.#search === null || atMs - this.#search.atMs > SEARCH_REUSE_MS)
      this.#search = { ...(await findNamespaces(this.#context.gateway)), atMs }
    return this.#search
  }

  #manager(): QueueManager {
    return new QueueManager(transactOver(this.#context.gateway), new Layout(this.#selected, prefixOf(this.#namespace)), Date.now)
  }

  async #readJobs(): Promise<JobPage> {
    if (this.#selected === '') return { jobs: [], next: null }
    const manager = this.#manager()
    const skip = this.#jobPager.start ?? 0
    const read = async (state: JobInfo<unknown>['state']): Promise<JobInfo<unknown>[]> => {
      const jobs: JobInfo<unknown>[] = []
      for await (const job of manager.list(state, this.#whole.checked, skip)) if (jobs.push(job) > PAGE_JOBS) break
      return jobs
    }
    const lists = await Promise.all(STATES.map(read))
    const hasMore = lists.some(({ length }) => length > PAGE_JOBS)
    return { jobs: lists.flatMap((jobs) => jobs.slice(0, PAGE_JOBS)), next: hasMore ? skip + PAGE_JOBS : null }
  }

  #showLoaded({ queues: { queues: all, next }, jobs, isComplete }: Loaded): void {
    const queues = all.filter(({ schedule }) => schedule === null)
    const schedules = all.filter(({ schedule }) => schedule !== null)
    this.#queues.show(queues, [this.#namespace, this.#selected])
    this.#schedules.show(schedules, [this.#namespace, this.#selected])
    this.#queuePager.show(next)
    const found = `${plural(queues.length, 'queue')} and ${plural(schedules.length, 'schedule')}.${this.#queuePager.text}`
    const isEmpty = all.length === 0 && this.#queuePager.start === null
    const status = isEmpty
      ? 'No queues or schedules. They appear once store.queue or store.cron is in use.'
      : `${found} Select one to see its jobs.`
    setText(this.#status, isComplete ? status : `${status} The store is too large to search completely: type a namespace if it is missing.`)
    this.#jobs.show(jobs.jobs, null)
    this.#jobPager.show(jobs.next)
    const about = jobs.jobs.length === 0 ? 'No jobs.' : `A page has up to ${PAGE_JOBS} jobs in each state.`
    setText(this.#about, this.#selected === '' ? '' : about + this.#jobPager.text)
    if (this.#isOpening) this.#reveal()
  }

  #reveal(): void {
    this.#isOpening = false
    this.#section.scrollIntoView({ block: 'nearest' })
    this.#title.focus({ preventScroll: true })
  }

  #clear(): void {
    for (const rows of [this.#queues, this.#schedules, this.#jobs]) rows.show([], null)
    for (const pager of [this.#queuePager, this.#jobPager]) pager.show(null)
    setText(this.#about, '')
    setText(this.#status, 'Loading …')
  }

  #showFailure(error: unknown): void {
    const attempt = `read the keys below ${this.#namespace}_jobs/`
    setText(this.#status, `The jobs cannot be read. ${this.#context.explain(error, attempt)}`)
  }

  #link({ namespace, name }: NamespacedQueue, label: string): HTMLElement {
    const link = h('a', { href: addressOf('jobs', namespace, name) }, label)
    const isSelected = namespace === this.#namespace && name === this.#selected
    setAttribute(link, 'aria-current', isSelected && 'true')
    // This link does not change the URL.
    if (isSelected) link.addEventListener('click', () => this.#reveal())
    return namespace === '' ? link : h('div', {}, link, h('div', { class: 'positions' }, `in ${namespace}`))
  }

  #counts({ running, dead, workers, waiting, schedule }: QueueSummary): Cell[] {
    const marked = (count: number, level: string): HTMLElement => h('span', { class: 'health', 'data-level': level }, formatCount(count))
    const isStranded = workers === 0 && (waiting > 0 || schedule !== null)
    return [formatCount(running), marked(dead, dead > 0 ? 'bad' : 'none'), marked(workers, isStranded ? 'warn' : 'none')]
  }

  #jobCells({ id, group, state, atMs, failures, crashes, error, data }: JobInfo<unknown>): Cell[] {
    const note = (text: string): HTMLElement => h('div', { class: 'positions' }, text)
    const details = [
      ...(typeof error === 'string' ? [folded(error.split('\n')[0] ?? '', () => error)] : []),
      folded('Payload', () => JSON.stringify(data ?? null)),
    ]
    const actions = [
      ...(state === 'dead' ? [button('Retry', () => this.#act(id, () => this.#manager().retry(id)))] : []),
      button('Cancel …', () => this.#cancel(id, state)),
    ]
    return [
      h('div', {}, h('code', {}, id), ...(group === null ? [] : [note(`group ${group}`)])),
      h(
        'div',
        {},
        h('span', { class: 'health', 'data-level': { dead: 'bad', running: 'good', waiting: 'none' }[state] }, state),
        note(`${state === 'waiting' ? 'due' : 'since'} ${timeText(atMs)}`),
      ),
      h(
        'div',
        {},
        formatCount(failures),
        ...(crashes === 0 ? [] : [note(`and ${formatCount(crashes)} ${crashes === 1 ? 'crash' : 'crashes'}`)]),
      ),
      h('div', {}, ...details),
      h('span', { class: 'actions' }, ...actions),
    ]
  }

  async #cancel(id: string, state: JobInfo<unknown>['state']): Promise<void> {
    // Capture the queue, because Back can change it while the dialog is open.
    const manager = this.#manager()
    const command = this.#context.commands.jobs('cancel', this.#namespace, [this.#selected, id])
    const ask = (text: string): Promise<boolean> =>
      confirm({ title: `Cancel ${id}?`, text, act: 'Delete the job', more: commandLine(command) })
    if (!(await ask(state === 'running' ? `${DELETED} ${ABORTED}` : DELETED))) return
    await this.#act(id, async () => {
      const hasStarted = state !== 'running' && (await manager.get(id))?.state === 'running'
      return (hasStarted && !(await ask(`The job has started meanwhile. ${DELETED} ${ABORTED}`))) || manager.cancel(id)
    })
  }

  /** `action` resolves to false if the job was no longer there to act on. */
  async #act(id: string, action: () => Promise<boolean>): Promise<void> {
    const explain = (error: unknown): string => `Job ${id}: ${this.#context.explain(error, 'write the keys of its queue')}`
    setText(this.#trouble, '')
    setText(this.#trouble, await action().then((done) => (done ? '' : `Job ${id} has changed meanwhile.`), explain))
    await this.#loader.load()
  }
}

export const jobsScreen = (context: Context): Screen => new JobsScreen(context)
