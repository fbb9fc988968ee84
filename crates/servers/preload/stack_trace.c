/* Lets a crash report collect a stack trace. Current servers list their threads in /proc/PID/task,
 * read the signal masks there, and signal each thread. They are shown only the calling thread, under
 * the virtual process ID, because real IDs differ between runs. */

#include "preload.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>

__thread bool is_tracing_stack;
/* The descriptor of the thread list, until its entry has been read. */
static int unread_list = -1;

/* Opens the thread list or the status of its only thread. Any other path does not exist. */
int open_thread_file(const char *path) {
    char list[32], status[64];
    snprintf(list, sizeof list, "/proc/%d/task", getpid());
    snprintf(status, sizeof status, "%s/%d/status", list, getpid());

    if (strcmp(path, status) == 0) return openat(AT_FDCWD, "/proc/thread-self/status", O_RDONLY);
    if (strcmp(path, list) != 0) return fail(ENOENT);

    is_tracing_stack = true;
    unread_list = openat(AT_FDCWD, "/dev/null", O_RDONLY);
    return unread_list;
}

static long read_thread_list(int fd, void *buffer, size_t size) {
    struct dirent64 entry = {.d_ino = 1, .d_reclen = sizeof entry, .d_type = DT_DIR};
    if (fd != unread_list) return 0;
    if (size < sizeof entry) return fail(EINVAL);

    unread_list = -1;
    snprintf(entry.d_name, sizeof entry.d_name, "%d", getpid());
    memcpy(buffer, &entry, sizeof entry);
    return sizeof entry;
}

/* This has no frame of its own, because servers omit a fixed number of frames from a trace. */
__attribute__((always_inline)) static inline long call_kernel(long number, long a, long b, long c,
                                                              long d, long e, long f) {
#ifdef __x86_64__
    /* jemalloc calls `syscall` while it initialises, and dlsym allocates before glibc 2.34. */
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    register long r9 __asm__("r9") = f;
    long result;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(number), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    if (result < 0 && result > -4096) return fail(-result);
    return result;
#else
    return REAL(syscall)(number, a, b, c, d, e, f);
#endif
}

pid_t real_thread_id(void) { return call_kernel(SYS_gettid, 0, 0, 0, 0, 0, 0); }

EXPORT long replace_syscall(long, long, long, long, long, long, long) __asm__("syscall");

long replace_syscall(long number, long a, long b, long c, long d, long e, long f) {
    if (!is_tracing_stack || !self) return call_kernel(number, a, b, c, d, e, f);

    if (number == SYS_gettid) return getpid();
    if (number == SYS_getdents64) return read_thread_list(a, (void *)b, c);
    if (number == SYS_tgkill) {
        if ((pid_t)a != getpid() || (pid_t)b != getpid()) return fail(ESRCH);
        a = node->processes[self->process].real_pid;
        b = real_thread_id();
    }
    return call_kernel(number, a, b, c, d, e, f);
}
