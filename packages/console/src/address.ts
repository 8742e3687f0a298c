/** Builds and parses the URL fragment `#screen/place?key=KEY`, so that Back, a reload and shared links restore the folder and key. */

const encode = (text: string): string => encodeURIComponent(text).replaceAll('%2F', '/')

/** Builds a fragment. `place` is a folder or namespace, and `key` is the selected key. Either may be empty. */
export const addressOf = (screen: string, place: string, key = ''): string =>
  `#${screen}${place === '' ? '' : `/${encode(place)}`}${key === '' ? '' : `?key=${encode(key)}`}`

/** Builds the fragment of the form for a new key in this folder. */
export const addressOfNewKey = (place: string): string => `${addressOf('keys', place)}?new`

export interface Address {
  readonly screen: string
  readonly place: string
  readonly key: string
  readonly isNew: boolean
}

export function readAddress(hash: string): Address {
  const [, screen = '', place = '', key = '', isNew] = /^#([^/?]*)\/?(.*?)(?:\?key=(.*)|(\?new))?$/.exec(hash) ?? []
  try {
    return { screen, place: decodeURIComponent(place), key: decodeURIComponent(key), isNew: isNew !== undefined }
  } catch {
    // The fragment was truncated or mistyped.
    return { screen, place: '', key: '', isNew: false }
  }
}
