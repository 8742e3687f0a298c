#!/usr/bin/env node
// This launcher is checked in because npm links executables at install time, before dist is built.
import '../dist/bundle/balsactl.js'
