export { GroupHost, type GroupInfo } from './group-host.js'
export { GroupList, LIST_RESULTS, type ListResult } from './group-list.js'
export { type GroupMemberPorts, HOST_TIMEOUTS } from './ports.js'
export { SharedLink } from './shared-link.js'
