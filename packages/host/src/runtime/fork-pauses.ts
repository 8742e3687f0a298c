/**
 * Pauses between attempts to take a port or a file lock that seems to be in use.
 *
 * Between fork and exec, a child process holds a copy of every descriptor of its parent. If one thread closes a listener or a locked
 * directory while another thread starts a process, the port or the lock therefore stays taken until that child has called exec.
 */
export const FORK_PAUSES_MS: readonly number[] = [5, 10, 20, 40, 80, 160, 320, 640]
