/** Writes one fixture into the working directory, and then kills itself, so that whatever is still open ends as in a crash. */
import { writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { isBefore, releasedBuild } from '../released-build.mjs'
import * as clusters from './clusters.mjs'
import { killedHosts } from './hosts.ts'
import * as lmdb from './lmdb.mjs'
import { log } from './log.mjs'
import * as members from './members.mjs'
import * as replicas from './replicas.mjs'
import { sharedEntries } from './shared-entries.ts'
import * as stores from './stores.mjs'

const WRITERS = {
  log,
  member: members.member,
  cluster: clusters.cluster,
  'held-cluster': clusters.held,
  witness: clusters.witness,
  hellos: clusters.hellos,
  'wal-dir': members.walDir,
  'etcd-restore': members.etcdRestore,
  store: stores.store,
  'shared-entries': sharedEntries,
  'small-log': stores.smallLog,
  'compacted-log': stores.compactedLog,
  'change-buffer': lmdb.changeBuffer,
  'stale-digests': lmdb.staleDigests,
  replica: replicas.replica,
  'versioned-replica': replicas.versioned,
  hosts: killedHosts,
  replicate: replicas.single,
  'replicate-cluster': replicas.cluster,
  'replicate-closed': replicas.closed,
  'replicate-diverged': replicas.diverged,
  'replicate-migrated': replicas.migrated,
  'replicate-withheld': replicas.withheld,
}

const [release, name] = process.argv.slice(2)
const build = releasedBuild(release)
const balsa = await import(pathToFileURL(build.index).href)
const expected = await WRITERS[name]({ ...build, release, balsa, isAtLeast: (first) => !isBefore(release, first) })
writeFileSync('expected.json', JSON.stringify(expected ?? {}))
process.kill(process.pid, 'SIGKILL')
