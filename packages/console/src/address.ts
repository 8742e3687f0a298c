/** The URL fragment, `#screen/place?key=KEY`: Back leaves a folder, and a reload or a shared link opens the same folder and key. */

const encode = (text: string): string => encodeURIComponent(text).replaceAll('%2F', '/')

/** An empty `place` is the screen's start; an empty `key` selects none. */
export const addressOf = (screen: string, place: string, key = ''): string =>
  `#${screen}${place === '' ? '' : `/${encode(place)}`}${key === '' ? '' : `?key=${encode(key)}`}`

export function readAddress(hash: string): { readonly screen: string; readonly place: string; readonly key: string } {
  const [, screen = '', place = '', key = ''] = /^#([^/?]*)\/?(.*?)(?:\?key=(.*))?$/.exec(hash) ?? []
  try {
    return { screen, place: decodeURIComponent(place), key: decodeURIComponent(key) }
  } catch {
    // The fragment was truncated or mistyped.
    return { screen, place: '', key: '' }
  }
}
