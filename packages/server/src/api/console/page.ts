/** The web console: one answer that holds everything. Its script and style are made from packages/console by `npm run codegen`. */
import { createHash } from 'node:crypto'
import { SCRIPT, STYLE } from './generated/parts.js'

/** Three bars of a log, the lowest one behind. */
const ICON =
  'data:image/svg+xml,' +
  encodeURIComponent(
    '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path fill="#2b7a5b" d="M1 2h14v3H1zM1 6.5h14v3H1zM1 11h9v3H1z"/></svg>',
  )

export const CONSOLE_HTML = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Balsa</title>
<link rel="icon" href="${ICON}">
<style>${STYLE}</style>
<body>
<noscript>This console needs JavaScript. The same is there as text: /status, /metrics, and balsactl.</noscript>
<script type="module">${SCRIPT}</script>
</body>
</html>
`

const hashOf = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`

/**
 * Nothing runs, and no style applies, but what is in the page; it talks to nobody but this member; no other page can frame it or make it
 * write markup.
 */
const CONTENT_SECURITY_POLICY = [
  `default-src 'none'`,
  `script-src ${hashOf(SCRIPT)}`,
  `style-src ${hashOf(STYLE)}`,
  `img-src data:`,
  `connect-src 'self'`,
  `base-uri 'none'`,
  `form-action 'none'`,
  `frame-ancestors 'none'`,
  `require-trusted-types-for 'script'`,
  `trusted-types 'none'`,
].join('; ')

export const CONSOLE_HEADERS: Readonly<Record<string, string>> = {
  'Content-Security-Policy': CONTENT_SECURITY_POLICY,
  'X-Frame-Options': 'DENY',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
}
