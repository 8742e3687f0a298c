/** The state of the page: the current frame, playback, the selection and the URL. */
import { type Action, ActionRefusal } from '../actions.js'
import type { Reference } from '../lessons/script.js'
import { formatLink, type SharedLink, parseLink, startOf } from '../link.js'
import type { Command, Frame, MemberView, PageData, Request, Response } from '../protocol.js'
import { WorkerClient } from './worker-client.js'

/** The playback speeds, as factors by which playback is slower than real time. */
export const SLOWDOWNS = [200, 100, 50, 25, 10, 4, 1] as const
const FIRST_PAGE = startOf('split-vote')
/** Caps the real time that one frame covers, so that a hidden tab or a slow machine delays playback instead of making it jump. */
const MAX_FRAME_MS = 100

export interface Props {
  readonly app: Controller
  readonly frame: Frame
}

type Settings = Pick<Controller, 'slowdown' | 'withHeartbeats' | 'member' | 'message' | 'dialog' | 'problem'>

export class Controller {
  readonly data: PageData
  frame: Frame | null = null
  /** The virtual time to draw. During playback or a seek, it is ahead of the time of `frame`. */
  nowMs = 0
  isPlaying = false
  slowdown = 25
  withHeartbeats = false
  member = 1
  message: number | null = null
  dialog: Reference | 'help' | 'share' | 'patch' | null = null
  problem: string | null = null
  readonly #render: () => void
  #worker: WorkerClient | null = null
  #animation = 0

  constructor(data: PageData, render: () => void) {
    this.data = data
    this.#render = render
  }

  get isBusy(): boolean {
    return this.isPlaying || this.#worker?.isBusy === true
  }

  /** The member that the controls and keys act on. The chosen one may have been removed, or may belong to another run. */
  get selected(): MemberView | undefined {
    return this.frame?.members.find(({ id }) => id === this.member) ?? this.frame?.members[0]
  }

  get url(): string {
    return new URL(`#${formatLink(this.frame?.link ?? FIRST_PAGE)}`, location.href).href
  }

  set(settings: Partial<Settings>): void {
    Object.assign(this, settings)
    this.#render()
  }

  openLocation(): void {
    try {
      this.#open(location.hash === '' ? FIRST_PAGE : parseLink(location.hash.slice(1)), null)
    } catch (error) {
      if (!(error instanceof ActionRefusal)) throw error
      this.#refuseLink(error.message)
    }
  }

  /** Opens another run, and adds a history entry so that the browser's Back button returns to the current run. */
  navigate(link: SharedLink): void {
    this.#saveLocation()
    history.pushState(null, '', `#${formatLink(link)}`)
    this.#open(link, null)
  }

  #refuseLink(reason: string | null): void {
    this.#open(FIRST_PAGE, `This link cannot be opened. ${reason}`)
  }

  #open(link: SharedLink, problem: string | null): void {
    this.#worker?.close()
    this.#worker = new WorkerClient(this.data, link.rule, (response, request) => this.#receive(response, request))
    this.isPlaying = false
    this.#send({ type: 'open', link })
    this.set({ problem, message: null, dialog: null })
  }

  /** Pauses playback, then sends the command to the worker. */
  command(command: Command): void {
    this.isPlaying = false
    if (command.type === 'seek') this.nowMs = Math.max(command.toMs, this.frame?.startMs ?? 0)
    this.#send(command)
    this.set({ problem: null })
  }

  act(action: Action): void {
    this.#send({ type: 'act', action })
    this.set({ problem: null })
  }

  /** Applies the settings and pauses playback, so that the user can read a message or a dialog. */
  inspect(settings: Partial<Settings>): void {
    this.set(settings)
    this.command({ type: 'show' })
  }

  togglePlay(): void {
    if (this.isPlaying) return this.command({ type: 'show' })
    this.isPlaying = true
    cancelAnimationFrame(this.#animation)
    this.#animate(performance.now())
    this.set({ problem: null, message: null })
  }

  #animate(previousMs: number): void {
    this.#animation = requestAnimationFrame((realMs) => {
      if (!this.isPlaying) return
      const frameMs = this.frame?.nowMs ?? 0
      this.nowMs = Math.min(this.nowMs + Math.max(0, realMs - previousMs) / this.slowdown, frameMs + 1 + MAX_FRAME_MS / this.slowdown)
      if (this.nowMs >= frameMs + 1 && this.#worker?.isBusy === false) this.#send({ type: 'play', toMs: Math.floor(this.nowMs) })
      this.#render()
      this.#animate(realMs)
    })
  }

  #send(command: Command): void {
    this.#worker?.send({ command, withHeartbeats: this.withHeartbeats })
  }

  #receive({ frame, problem }: Response, request?: Request): void {
    const command = request?.command
    if (frame === null && command?.type === 'open' && command.link !== FIRST_PAGE) return this.#refuseLink(problem)
    const isPlayback = command?.type === 'play'
    this.#adopt(frame, problem, isPlayback)
    if (this.isPlaying && isPlayback) return
    if (this.isPlaying || !this.isBusy) this.nowMs = this.frame?.nowMs ?? 0
    // Do not update the URL after `open`, so that a refused link stays in the address bar, where the user can correct it.
    if (command?.type !== 'open') this.#saveLocation()
    this.#render()
  }

  /** Keeps what a response brought. A problem pauses the playback, and so does a frame that needs the user's attention. */
  #adopt(frame: Frame | null, problem: Response['problem'], isPlayback: boolean): void {
    if (problem !== null || (isPlayback && frame !== null && this.#shouldPause(frame))) this.isPlaying = false
    this.problem = problem ?? this.problem
    this.frame = frame ?? this.frame
  }

  #shouldPause({ guide, findings }: Frame): boolean {
    const hasJustFinished = guide.state === 'finished' && this.frame?.guide.state !== 'finished'
    return guide.state === 'waiting' || hasJustFinished || findings.length !== this.frame?.findings.length
  }

  #saveLocation(): void {
    try {
      if (location.href !== this.url) history.replaceState(null, '', this.url)
    } catch {
      // Ignore the error: browsers rate-limit history updates. The next pause saves the URL, and Share does not depend on it.
    }
  }
}
