import { claimProcess } from '@balsa/host/internal'
import { runDaemon } from '../daemon/daemon.js'
import { tuneHeap } from '../daemon/heap.js'

tuneHeap()
claimProcess()
await runDaemon(process.argv.slice(2))
