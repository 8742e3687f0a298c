/** Changes the URL, from which every screen takes what it shows. Unlike an assignment to `location.hash`, these take effect at once. */

/** Adds a history entry. */
export function goTo(address: string): void {
  history.pushState(null, '', address)
  dispatchEvent(new HashChangeEvent('hashchange'))
}

/** Corrects the current history entry. */
export function replaceWith(address: string): void {
  history.replaceState(null, '', address)
  dispatchEvent(new HashChangeEvent('hashchange'))
}
