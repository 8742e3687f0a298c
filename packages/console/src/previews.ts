/** What the list of keys shows beside each name. */
import { preview } from './content.js'
import { formatBytes, formatDuration } from './format.js'
import type { Gateway } from './gateway.js'

export interface Preview {
  /** The start of the value on one line, or a remark if `isRemark`. */
  readonly text: string
  readonly isRemark: boolean
  /** The value's size, or empty if it was not read. */
  readonly size: string
  /** Null if the key does not expire. */
  readonly leftMs: number | null
}

interface WirePreview {
  readonly exists?: boolean
  readonly head?: string
  readonly bytes?: number
  readonly leftMs?: string
}

const PREVIEW_LENGTH = 100

function previewOf({ exists = false, head = '', bytes, leftMs }: WirePreview): Preview {
  const known = { size: bytes === undefined ? '' : formatBytes(bytes), leftMs: leftMs === undefined ? null : Number(leftMs) }
  if (!exists) return { ...known, text: 'deleted', isRemark: true }
  if (bytes === undefined) return { ...known, text: 'no preview: the values above are large', isRemark: true }
  if (bytes === 0) return { ...known, text: 'empty', isRemark: true }
  return { ...known, text: preview(Uint8Array.fromBase64(head), PREVIEW_LENGTH), isRemark: false }
}

/** Returns a preview for each key of one page, in order. */
export async function readPreviews(gateway: Gateway, keys: readonly Uint8Array[]): Promise<Preview[]> {
  if (keys.length === 0) return []
  const { previews = [] } = await gateway.call<{ previews?: readonly WirePreview[] }>('console/previews', {
    keys: keys.map((key) => key.toBase64()),
  })
  return previews.map(previewOf)
}

/** A key whose time has run out may have been renewed since it was read, so the text does not call it expired. */
export const timeLeftText = (leftMs: number): string =>
  leftMs > 0 ? `${formatDuration(Math.ceil(leftMs / 1000))} left` : 'expired or renewed'
