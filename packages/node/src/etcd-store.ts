/** `connect` loads this file only for `protocol: 'etcd'`, because etcd's messages are much code. */
import { EtcdStore } from '@balsa/client'
import type { ClientCredentials } from './client-credentials.js'
import { NodeHttp2Dialer } from './http2-dialer.js'

type EtcdOptions = Omit<Parameters<typeof EtcdStore.open>[0], 'dialer'>

export const openEtcdStore = (options: EtcdOptions, credentials: ClientCredentials): EtcdStore =>
  EtcdStore.open({ ...options, dialer: new NodeHttp2Dialer(() => credentials.current) })
