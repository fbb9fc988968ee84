/* read, write and close. Sockets go to sockets.c. Other descriptors go to the kernel, but only
 * once the call cannot block there. */

#include "preload.h"
#include <limits.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>

EXPORT ssize_t read(int fd, void *bytes, size_t length) {
    if (is_dry_run) return dry_run_read(fd, bytes, length);
    if (!self) return syscall(SYS_read, fd, bytes, length);
    if (socket_of(fd)) return socket_read(fd, bytes, length, 0);
    if (is_blocking(fd) && !wait_for_fd(fd, POLLIN, NEVER)) return -1;
    ssize_t count = syscall(SYS_read, fd, bytes, length);
    if (count > 0) wake_io();
    return count;
}

/* Builds with _FORTIFY_SOURCE call the _chk variants. */
EXPORT ssize_t __read_chk(int fd, void *bytes, size_t length, size_t size) {
    if (length > size) __builtin_trap();
    return read(fd, bytes, length);
}

EXPORT ssize_t recv(int fd, void *bytes, size_t length, int flags) {
    if (!socket_of(fd)) return REAL(recv)(fd, bytes, length, flags);
    return socket_read(fd, bytes, length, flags);
}

EXPORT ssize_t __recv_chk(int fd, void *bytes, size_t length, size_t size, int flags) {
    if (length > size) __builtin_trap();
    return recv(fd, bytes, length, flags);
}

static bool is_blocking_pipe(int fd) {
    struct stat status;
    return is_blocking(fd) && fstat(fd, &status) == 0 && S_ISFIFO(status.st_mode);
}

/* A writable pipe only guarantees room for PIPE_BUF bytes. */
static ssize_t write_to_pipe(int fd, const char *bytes, size_t length) {
    size_t done = 0;
    while (done < length) {
        size_t part = length - done < PIPE_BUF ? length - done : PIPE_BUF;
        bool is_ready = wait_for_fd(fd, POLLOUT, NEVER);
        ssize_t count = is_ready ? syscall(SYS_write, fd, bytes + done, part) : -1;
        if (count < 0) return done ? (ssize_t)done : -1;
        done += count;
        wake_io();
    }
    return done;
}

EXPORT ssize_t write(int fd, const void *bytes, size_t length) {
    if (is_dry_run) return dry_run_write(fd, bytes, length);
    if (!self) return syscall(SYS_write, fd, bytes, length);
    if (socket_of(fd)) return socket_write(fd, bytes, length, 0);
    if (is_blocking_pipe(fd)) return write_to_pipe(fd, bytes, length);
    wake_io();
    ssize_t count = checked(syscall(SYS_write, fd, bytes, length));
    if (count <= 0 || (size_t)count == length || !is_blocking(fd)) return count;

    /* A write that fills the disk is short, and only the next one fails. */
    ssize_t rest = write(fd, (const char *)bytes + count, length - count);
    return rest < 0 ? count : count + rest;
}

EXPORT ssize_t send(int fd, const void *bytes, size_t length, int flags) {
    if (!socket_of(fd)) return REAL(send)(fd, bytes, length, flags);
    return socket_write(fd, bytes, length, flags);
}

EXPORT ssize_t writev(int fd, const struct iovec *parts, int count) {
    if (!self && !is_dry_run) return REAL(writev)(fd, parts, count);
    ssize_t total = 0;
    for (const struct iovec *part = parts; part < parts + count; part++) {
        ssize_t written = write(fd, part->iov_base, part->iov_len);
        if (written < 0) return total ? total : -1;
        total += written;
        if ((size_t)written < part->iov_len) break;
    }
    return total;
}

EXPORT int close(int fd) {
    if (self) {
        if (fd == from_driver || fd == to_driver) return fail(EBADF);
        socket_forget(fd);
        wake_io();
    }
    return syscall(SYS_close, fd);
}
