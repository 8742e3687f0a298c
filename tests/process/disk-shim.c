/*
 * LD_PRELOAD library for tables-disk.test.mjs. It sees the writes and syncs that the real LMDB makes to *.mdb files.
 *
 * DISK_JOURNAL names a file that receives one record per call: u64 kind | u64 file number | u64 offset | u64 length | bytes.
 * While the file named by DISK_FAIL_WRITE or DISK_FAIL_SYNC exists, those calls fail with ENOSPC. Each byte in it lets one call pass.
 * With DISK_EIO set, LMDB reports EIO for both: syncs fail with it, writes are short, and the disk has no free space.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { WRITE, DURABLE_WRITE, SYNC };

/* N for state-N.mdb, otherwise 0. */
static int file_number(int fd) {
  char link[32], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path - 1);
  return length > 12 && strcmp(path + length - 4, ".mdb") == 0 ? atoi(path + length - 12) : 0;
}

static int fails(int fd, const char *variable) {
  const char *flag = getenv(variable);
  struct stat passes;
  if (!flag || !file_number(fd) || stat(flag, &passes) != 0) return 0;
  /* A meta page is overwritten in place, and needs no space. */
  if (fcntl(fd, F_GETFL) & O_DSYNC) return 0;
  if (passes.st_size > 0 && truncate(flag, passes.st_size - 1) == 0) return 0;
  errno = getenv("DISK_EIO") ? EIO : ENOSPC;
  return 1;
}

static void record(int fd, int kind, off_t offset, const void *bytes, size_t length) {
  const char *path = getenv("DISK_JOURNAL");
  if (!path || !file_number(fd)) return;
  if (kind == WRITE && (fcntl(fd, F_GETFL) & O_DSYNC)) kind = DURABLE_WRITE;
  uint64_t head[] = {kind, file_number(fd), offset, length};
  struct iovec parts[] = {{head, sizeof head}, {(void *)bytes, length}};
  int journal = open(path, O_WRONLY | O_APPEND | O_CREAT, 0600);
  if (syscall(SYS_writev, journal, parts, 2) < 0) abort();
  close(journal);
}

ssize_t pwrite(int fd, const void *bytes, size_t length, off_t offset) {
  if (fails(fd, "DISK_FAIL_WRITE")) return errno == EIO ? 0 : -1;
  ssize_t written = syscall(SYS_pwrite64, fd, bytes, length, offset);
  if (written > 0) record(fd, WRITE, offset, bytes, written);
  return written;
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t offset) { return pwrite(fd, bytes, length, offset); }

ssize_t write(int fd, const void *bytes, size_t length) {
  if (!file_number(fd)) return syscall(SYS_write, fd, bytes, length);
  ssize_t written = pwrite(fd, bytes, length, lseek(fd, 0, SEEK_CUR));
  if (written > 0) lseek(fd, written, SEEK_CUR);
  return written;
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
  if (!file_number(fd)) return syscall(SYS_writev, fd, parts, count);
  ssize_t total = 0;
  for (int at = 0; at < count; at++) {
    ssize_t written = write(fd, parts[at].iov_base, parts[at].iov_len);
    if (written <= 0) return written;
    total += parts[at].iov_len;
  }
  return total;
}

int fdatasync(int fd) {
  if (fails(fd, "DISK_FAIL_SYNC")) return -1;
  record(fd, SYNC, 0, "", 0);
  return syscall(SYS_fdatasync, fd);
}

int statfs64(const char *path, struct statfs64 *stats) {
  int result = syscall(SYS_statfs, path, stats);
  if (getenv("DISK_EIO")) stats->f_bavail = 0;
  return result;
}
