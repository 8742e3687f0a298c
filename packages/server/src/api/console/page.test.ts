import { describe, expect, it } from 'vitest'
import { CONSOLE_HEADERS, CONSOLE_HTML } from './page.js'

describe('the console page', () => {
  it('keeps the page below 150,000 bytes', () => expect(Buffer.byteLength(CONSOLE_HTML)).toBeLessThan(150_000))

  it('embeds all resources in the page and refers to no other host', () => {
    expect(CONSOLE_HTML.match(/<(?:link|script|img|iframe)[^>]* (?:src|href)="(?!data:)/g)).toBeNull()
    expect([...new Set(CONSOLE_HTML.match(/https?:\/\/[\w.]+/g))]).toEqual(['http://www.w3.org'])
  })

  it('uses no inline handlers or style attributes, which the content security policy would block', () => {
    const markup = CONSOLE_HTML.replace(/<(script|style)[^>]*>[\s\S]*?<\/\1>/g, '')
    expect(markup).not.toMatch(/ (?:on\w+|style)=/)
    expect(CONSOLE_HEADERS['Content-Security-Policy']).not.toContain('unsafe')
  })
})
