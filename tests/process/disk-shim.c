/*
 * LD_PRELOAD library for disk faults. While the file named by DISK_FAIL_WRITE, DISK_FAIL_SYNC or DISK_FAIL_READ exists, those
 * calls fail for *.seg files: reads with EIO, the others with ENOSPC. While the file named by DISK_REFUSE exists, renames fail with EPERM
 * and each appends a byte to that file. While the file named by DISK_HANG_LOG or DISK_HANG_SPARE exists, the syncs of the log's segments
 * or of its spares do not return.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int fails(int fd, const char *variable, int code) {
  const char *flag = getenv(variable);
  char link[32], path[4096] = {0};
  if (!flag || access(flag, F_OK) != 0) return 0;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length < 4 || strcmp(path + length - 4, ".seg") != 0) return 0;
  errno = code;
  return 1;
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t offset) {
  return fails(fd, "DISK_FAIL_WRITE", ENOSPC) ? -1 : syscall(SYS_pwrite64, fd, bytes, length, offset);
}

ssize_t pread64(int fd, void *bytes, size_t length, off64_t offset) {
  return fails(fd, "DISK_FAIL_READ", EIO) ? -1 : syscall(SYS_pread64, fd, bytes, length, offset);
}

/* A shared libuv, as conda-forge's, calls these names. */
ssize_t pwrite(int, const void *, size_t, off_t) __attribute__((alias("pwrite64")));
ssize_t pread(int, void *, size_t, off_t) __attribute__((alias("pread64")));

static void hang(int fd, const char *variable, const char *prefix) {
  const char *flag = getenv(variable);
  char link[32], path[4096] = {0};
  if (!flag) return;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) < 0 || !strstr(path, prefix)) return;
  while (access(flag, F_OK) == 0) usleep(10000);
}

int fdatasync(int fd) {
  hang(fd, "DISK_HANG_LOG", "/wal-");
  hang(fd, "DISK_HANG_SPARE", "/spare-");
  return fails(fd, "DISK_FAIL_SYNC", ENOSPC) ? -1 : syscall(SYS_fdatasync, fd);
}

int rename(const char *from, const char *to) {
  const char *flag = getenv("DISK_REFUSE");
  int fd = flag ? open(flag, O_WRONLY | O_APPEND) : -1;
  if (fd < 0) return renameat(AT_FDCWD, from, AT_FDCWD, to);
  if (write(fd, ".", 1) < 0) abort();
  close(fd);
  errno = EPERM;
  return -1;
}
