import { MaintenanceService } from '@balsa/proto/etcdserverpb'
import type { EtcdClient, EtcdStreamOptions } from './etcd-client.js'

/** Streams one server's snapshot, in the format that `etcdctl snapshot save` writes. */
export async function* snapshotBytes(client: EtcdClient, options: EtcdStreamOptions = {}): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const { blob } of client.stream(MaintenanceService.methods.Snapshot, {}, options)) yield blob
}
