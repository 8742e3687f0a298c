export { Admin, type ChangeMembershipOptions, type MembershipChanged } from './admin.js'
export { Client, type StatusOptions } from './client.js'
export { type EtcdCallOptions, EtcdClient, type EtcdStreamOptions } from './etcd/etcd-client.js'
export { EtcdStore } from './etcd/etcd-store.js'
export type { Login } from './login.js'

export * from './deprecated.js'
