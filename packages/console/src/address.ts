/** Builds and parses the URL fragment `#screen/place?key=KEY`, so that Back, a reload and shared links restore the folder and key. */

const encode = (text: string): string => encodeURIComponent(text).replaceAll('%2F', '/')

/** Builds a fragment. `place` is a folder or namespace, and `key` is the selected key. Either may be empty. */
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
