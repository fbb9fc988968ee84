/* Syncs. Files are real, but the driver decides which data survives a power failure, so nothing
 * has to reach the real disk. */

#include "preload.h"
#include <fcntl.h>
#include <sys/stat.h>

EXPORT int fsync(int fd) {
    if (!self) return REAL(fsync)(fd);
    struct stat status;
    if (fstat(fd, &status) < 0) return -1;
    /* The turn ends here, so that the driver sees the file before anything else is written. */
    emit(SYNC, 0, status.st_ino, 0);
    node->turn_ends = 0;
    uint64_t done = node->now + node->sync_time;
    do wait_on(NULL, done);
    while (node->now < done);
    tick();
    return 0;
}

EXPORT int fdatasync(int fd) { return self ? fsync(fd) : REAL(fdatasync)(fd); }

/* This call starts writeback, but does not guarantee durability. */
EXPORT int sync_file_range(int fd, off64_t offset, off64_t length, unsigned flags) {
    return self ? 0 : REAL(sync_file_range)(fd, offset, length, flags);
}
