/*
 * LD_PRELOAD library for the tests of the directory lock. LOCK_SHIM lists the behaviours to imitate:
 *
 *   no-sockets   The file system refuses to create a socket.
 *   short-queue  A listener's queue is short, and a full one refuses connections, as on macOS.
 *   darwin       `open` knows O_EXLOCK, and connecting to a regular file gives ENOTSOCK.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#define O_EXLOCK 0x20

static int imitates(const char *behaviour) {
  const char *list = getenv("LOCK_SHIM");
  return list && strstr(list, behaviour);
}

static int fail(int code) {
  errno = code;
  return -1;
}

static const char *path_of(const struct sockaddr *address) {
  const char *path = ((const struct sockaddr_un *)address)->sun_path;
  return address->sa_family == AF_UNIX && path[0] ? path : NULL;
}

int bind(int fd, const struct sockaddr *address, socklen_t length) {
  return path_of(address) && imitates("no-sockets") ? fail(EOPNOTSUPP) : syscall(SYS_bind, fd, address, length);
}

int listen(int fd, int backlog) { return syscall(SYS_listen, fd, imitates("short-queue") ? 1 : backlog); }

int connect(int fd, const struct sockaddr *address, socklen_t length) {
  const char *path = path_of(address);
  struct stat status;
  if (path && imitates("darwin") && stat(path, &status) == 0 && !S_ISSOCK(status.st_mode)) return fail(ENOTSOCK);
  int result = syscall(SYS_connect, fd, address, length);
  return result < 0 && errno == EAGAIN && path && imitates("short-queue") ? fail(ECONNREFUSED) : result;
}

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int fd = syscall(SYS_openat, AT_FDCWD, path, flags & ~O_EXLOCK, va_arg(rest, int));
  va_end(rest);
  if (fd < 0 || !(flags & O_EXLOCK) || !imitates("darwin") || flock(fd, LOCK_EX | LOCK_NB) == 0) return fd;
  close(fd);
  return fail(EAGAIN);
}

/* A shared libuv, as conda-forge's, calls this name. */
int open(const char *, int, ...) __attribute__((alias("open64")));
