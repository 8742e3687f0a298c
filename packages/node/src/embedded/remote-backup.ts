import { writeFile } from 'node:fs/promises'
import { EtcdClient } from '@balsa/client'
import { snapshotBytes } from '@balsa/client/internal'
import { KVService } from '@balsa/proto/etcdserverpb'
import { NodeHttp2Dialer } from '../http2-dialer.js'
import type { SecretAccess } from '../secret-access.js'
import type { BackupInfo } from './management-types.js'
import type { BackupRequest } from './membership-calls.js'
import { publishBackup } from './save-backup.js'

/** Saves a backup from the member that `access` reaches at `endpoint`. */
export async function saveRemoteBackup(
  access: Pick<SecretAccess, 'connect'> & { readonly clientOptions: Pick<SecretAccess['clientOptions'], 'clock' | 'random'> },
  endpoint: string,
  request: BackupRequest,
  signal: AbortSignal,
): Promise<BackupInfo> {
  const { clock, random } = access.clientOptions
  const dialer = new NodeHttp2Dialer({ connect: access.connect })
  const client = EtcdClient.open({ endpoints: [endpoint], dialer, clock, random, deadlineMs: request.timeoutMs })
  try {
    // After a linearizable read, this member has applied every acknowledged write.
    await client.call(KVService.methods.Range, { key: Uint8Array.of(0), serializable: request.stale }, { signal })
    return await publishBackup(request.path, (file) => writeFile(file, snapshotBytes(client, { signal })))
  } finally {
    await client.close()
  }
}
