/** The page's entry point. */
import { h, render } from 'preact'
import type { PageData } from '../protocol.js'
import { Controller } from './controller.js'
import { handleKey, releaseFocus } from './keyboard.js'
import { Page } from './page.js'

const data = JSON.parse(document.querySelector('#data')?.textContent ?? '') as PageData
const root = document.querySelector('#app') ?? document.body
const app: Controller = new Controller(data, () => render(h(Page, { app }), root))

addEventListener('hashchange', () => app.openLocation())
addEventListener('keydown', (event) => handleKey(app, event))
addEventListener('click', releaseFocus, { capture: true })
// Refuse old browsers, where missing array methods would look like Raft bugs. `light-dark()` is the newest feature that the page uses.
if (CSS.supports('color', 'light-dark(red, red)')) app.openLocation()
else root.textContent = 'The playground needs a browser from mid-2024 or later.'
