#!/usr/bin/env node
// This launcher is checked in because npm links executables at install time, before dist is built.
import { enableCompileCache } from './compile-cache.js'

enableCompileCache()
await import('../dist/bundle/balsad.js')
