/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { EXIT } from '../io.js'
export { main } from '../main.js'
