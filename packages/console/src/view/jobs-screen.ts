/**
 * The jobs screen: queues, schedules and the selected queue's jobs. The URL fragment is `#jobs/NAMESPACE?key=QUEUE`.
 * Without a namespace, it lists the queues of all.
 */
import type { JobInfo } from '@balsa/kv'
import { CRON_PREFIX, Layout, QueueManager, type QueueSummary } from '@balsa/kv/internal'
import { addressOf } from '../address.js'
import { formatCount, formatDuration, plural } from '../format.js'
import { Refused } from '../gateway.js'
import { transactOver } from '../jobs.js'
import { findNamespaces, type NamespacedQueue, type Namespaces, prefixOf, readQueues } from '../namespaces.js'
import type { Context, Screen } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, h, setAttribute, setChildren, setText, table, tableRow } from './dom.js'

const QUEUE_COLUMNS = ['Queue', 'Waiting', 'Oldest', 'Running', 'Dead', 'Workers'] as const
const SCHEDULE_COLUMNS = ['Schedule', 'Pattern', 'Last run', 'Next run', 'Overdue', 'Waiting', 'Running', 'Dead', 'Workers'] as const
const JOB_COLUMNS = ['Job', 'State', 'Failures', 'Details', ''] as const
/** The most queues shown, because each queue takes one or two requests per refresh. */
const MAX_QUEUES = 100
/** The search for namespaces reads many keys, so refreshes reuse its result for this long. */
const SEARCH_REUSE_MS = 30_000
/** A healthy tick starts within this time. */
const OVERDUE_MS = 2000
const MAX_JOBS = 20
const MAX_PAYLOAD_LENGTH = 2000

type Cell = string | HTMLElement

const timeText = (timeMs: number | null): string =>
  timeMs === null ? 'never' : new Date(timeMs).toLocaleString('sv', { timeZoneName: 'short' })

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
  readonly #field = h('input', { autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false', placeholder: 'all' })
  readonly #status = h('p', { class: 'note', role: 'status' }, 'Loading …')
  readonly #title = h('h2')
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
  /** Counts loads, so that the result of an outdated one is dropped. */
  #loads = 0
  #isLoading = false
  /** Set when a load needs a login. It stops automatic refreshes, which would keep reopening the login dialog. */
  #isRefused = false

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
    const tables = [this.#queues.element, this.#schedules.element]
    this.element = h('div', {}, form, this.#status, ...tables, this.#title, this.#about, this.#trouble, this.#jobs.element, this.#command)
    const reload = (): void => void (this.element.isConnected && !this.element.hidden && this.#load())
    context.sampledAtMs.watch(() => void (this.#isLoading || this.#isRefused || reload()))
    context.login.watch(() => {
      this.#search = null
      reload()
    })
    context.mayChange.watch(reload)
  }

  show(namespace: string, queue: string): void {
    this.#namespace = this.#field.value = namespace
    this.#selected = queue
    this.#all.hidden = namespace === ''
    if (queue === '') this.#search = null
    this.#jobs.show([], null)
    setText(this.#title, queue === '' ? '' : `Jobs of ${queue}`)
    for (const element of [this.#about, this.#trouble]) setText(element, '')
    this.#command.replaceChildren(
      commandLine(this.#context.commands.jobs(queue === '' ? 'list' : 'show', namespace, queue === '' ? [] : [queue])),
    )
    void this.#load()
  }

  async #readQueues(): Promise<{ readonly all: readonly NamespacedQueue[]; readonly isComplete: boolean }> {
    const { names, isComplete } = this.#namespace === '' ? await this.#findNamespaces() : { names: [this.#namespace], isComplete: true }
    // If the user may read no namespace, the member's refusal explains that, and offers a login.
    return { all: await readQueues(this.#context.gateway, names.length === 0 ? [''] : names, MAX_QUEUES), isComplete }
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

  async #load(): Promise<void> {
    const { explain, mayChange } = this.#context
    const load = ++this.#loads
    this.#isLoading = true
    try {
      const [{ all, isComplete }, jobs] = await Promise.all([this.#readQueues(), this.#readJobs()])
      if (load !== this.#loads) return
      const [queues, schedules] = [all.filter(({ schedule }) => schedule === null), all.filter(({ schedule }) => schedule !== null)]
      this.#queues.show(queues, [this.#namespace, this.#selected])
      this.#schedules.show(schedules, [this.#namespace, this.#selected])
      this.#jobs.show(jobs, mayChange.current)
      const found = `${plural(queues.length, 'queue')} and ${plural(schedules.length, 'schedule')}`
      const more = all.length < MAX_QUEUES ? '' : ` Only the first ${MAX_QUEUES} are shown.`
      const status =
        all.length === 0
          ? 'No queues or schedules. They appear once store.queue or store.cron is in use.'
          : `${found}. Select one to see its jobs.${more}`
      setText(
        this.#status,
        isComplete ? status : `${status} The store is too large to search completely: type a namespace if it is missing.`,
      )
      const limits = `The first ${MAX_JOBS} in each state are shown, and of a group only the next one.`
      setText(this.#about, this.#selected === '' ? '' : jobs.length === 0 ? 'No jobs.' : limits)
      this.#isRefused = false
    } catch (error) {
      if (load !== this.#loads) return
      this.#isRefused = error instanceof Refused && error.wantsLogin
      setText(this.#status, `The jobs cannot be read: ${explain(error)}`)
    }
    this.#isLoading = false
  }

  async #readJobs(): Promise<JobInfo<unknown>[]> {
    if (this.#selected === '') return []
    const manager = this.#manager()
    const read = async (state: JobInfo<unknown>['state']): Promise<JobInfo<unknown>[]> => {
      const jobs: JobInfo<unknown>[] = []
      for await (const job of manager.list(state))
        if (jobs.push({ ...job, data: JSON.stringify(job.data ?? null).slice(0, MAX_PAYLOAD_LENGTH) }) >= MAX_JOBS) break
      return jobs
    }
    return (await Promise.all([read('running'), read('dead'), read('waiting')])).flat()
  }

  #link({ namespace, name }: NamespacedQueue, label: string): HTMLElement {
    const link = h('a', { href: addressOf('jobs', namespace, name) }, label)
    setAttribute(link, 'aria-current', namespace === this.#namespace && name === this.#selected && 'true')
    return namespace === '' ? link : h('div', {}, link, h('div', { class: 'positions' }, `in ${namespace}`))
  }

  #counts({ running, dead, workers, waiting, schedule }: QueueSummary): Cell[] {
    const marked = (count: number, level: string): HTMLElement => h('span', { class: 'health', 'data-level': level }, formatCount(count))
    const isStranded = workers === 0 && (waiting > 0 || schedule !== null)
    return [formatCount(running), marked(dead, dead > 0 ? 'bad' : 'none'), marked(workers, isStranded ? 'warn' : 'none')]
  }

  #jobCells({ id, group, state, atMs, failures, crashes, error, data }: JobInfo<unknown>): Cell[] {
    const note = (text: string): HTMLElement => h('div', { class: 'positions' }, text)
    const folded = (summary: string, text: string): HTMLElement => h('details', {}, h('summary', {}, summary), h('pre', {}, text))
    const actions = [
      ...(state === 'dead' ? [button('Retry', () => this.#act('retry', id))] : []),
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
      h('div', {}, ...(typeof error === 'string' ? [folded(error.split('\n')[0] ?? '', error)] : []), folded('Payload', String(data))),
      h('span', { class: 'actions' }, ...(this.#context.mayChange.current ? actions : [])),
    ]
  }

  async #cancel(id: string, state: JobInfo<unknown>['state']): Promise<void> {
    const agreed = await confirm({
      title: `Cancel ${id}?`,
      text: `The job and its payload are deleted.${state === 'running' ? ' Its handler is aborted, and cannot commit.' : ''}`,
      act: 'Delete the job',
      more: commandLine(this.#context.commands.jobs('cancel', this.#namespace, [this.#selected, id])),
    })
    if (agreed) await this.#act('cancel', id)
  }

  async #act(action: 'retry' | 'cancel', id: string): Promise<void> {
    const isDone = this.#manager()[action](id)
    setText(this.#trouble, await isDone.then((done) => (done ? '' : `Job ${id} has changed meanwhile.`), this.#context.explain))
    await this.#load()
  }
}

export const jobsScreen = (context: Context): Screen => new JobsScreen(context)
