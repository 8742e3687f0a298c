/** The web console as one self-contained page. `npm run build` builds its script and style from packages/console. */
import { hash } from 'node:crypto'
import { SCRIPT, STYLE } from './generated/parts.js'

/** The favicon: three bars that represent logs, with the lowest one lagging. */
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
<noscript>This console needs JavaScript. For the same information as text, use /status, /metrics or balsactl.</noscript>
<script type="module">${SCRIPT}</script>
</body>
</html>
`

const hashOf = (text: string): string => `'sha256-${hash('sha256', text, 'base64')}'`

/** Allows only the page's own script and style, and connections to this member. Forbids framing, and building HTML from strings. */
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
