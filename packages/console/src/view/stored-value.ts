import { bestFormat, headOf, write } from '../content.js'
import { formatBytes } from '../format.js'
import { h } from './dom.js'

/** The most bytes of a value that are shown or edited. A text field with more content is too slow. */
export const MAX_SHOWN_BYTES = 256 * 1024

/** Renders a value for reading, in the format that suits it, and says so if it is cut. */
export function storedValue(value: Uint8Array): HTMLElement[] {
  const head = headOf(value, MAX_SHOWN_BYTES)
  const text = h('pre', { tabindex: 0 }, write(head, bestFormat(head)) ?? '')
  if (head === value) return [text]
  return [text, h('p', { class: 'note' }, `Only the first ${formatBytes(MAX_SHOWN_BYTES)} of ${formatBytes(value.length)} are shown.`)]
}
