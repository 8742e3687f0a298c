/** The etcd release whose API Balsa implements. Tools parse it, so it holds only digits and dots. */
export const ETCD_API_VERSION = '3.6.0'
