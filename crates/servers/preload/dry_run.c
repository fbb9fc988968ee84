/* Executes commands in a short-lived copy of the server, so that the server itself never sees them.
 *
 * The copy has no task, so most replacements fall through to libc. A seccomp filter then keeps it
 * from affecting anything but its own memory. It runs one iteration of the event loop, in which one
 * existing connection appears to have sent the commands. */

#include "preload.h"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

bool is_dry_run;
static int client_fd;
static size_t consumed;

#define ON_CALL(name, action) \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 1), BPF_STMT(BPF_RET | BPF_K, action)
/* Reports success without executing the call. */
#define SKIP (SECCOMP_RET_ERRNO | 0)

static _Noreturn void end_copy(void) {
    for (;;) syscall(SYS_exit_group, 0);
}

static void confine_copy(void) {
    static struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        ON_CALL(exit_group, SECCOMP_RET_ALLOW),
        ON_CALL(brk, SECCOMP_RET_ALLOW),
        ON_CALL(mmap, SECCOMP_RET_ALLOW),
        ON_CALL(munmap, SECCOMP_RET_ALLOW),
        ON_CALL(fdatasync, SKIP),
        ON_CALL(epoll_ctl, SKIP),
        ON_CALL(futex, SKIP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};

    /* A crash must not run the server's handler, and a lock of another thread is never released. */
    uint64_t all_signals = UINT64_MAX;
    syscall(SYS_rt_sigprocmask, SIG_SETMASK, &all_signals, NULL, sizeof all_signals);
    if (setrlimit(RLIMIT_CPU, &(struct rlimit){1, 1}) < 0) end_copy();
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) < 0) end_copy();
}

/* Returns in both processes, like fork. In the server, it first sends the copy's replies. */
void dry_run(uint32_t socket) {
    struct dry_run *run = &node->dry_run;
    run->replies_length = 0;
    run->is_complete = false;
    client_fd = descriptor_of(&node->sockets[socket]);

    if (event_loop.is_waiting && client_fd >= 0) {
        /* Unlike fork, this runs no fork handlers and sends no SIGCHLD. */
        if (syscall(SYS_clone, CLONE_FILES | CLONE_UNTRACED, 0L, 0L, 0L, 0L) == 0) {
            self = NULL;
            is_dry_run = true;
            confine_copy();
            return;
        }
        while (syscall(SYS_wait4, -1, NULL, __WCLONE, NULL) < 0 && errno == EINTR) {}
    }

    emit_bytes(DRY_REPLIES, run->is_complete, run->replies, run->replies_length);
    flush_output();
}

/* Returns the readable descriptor. A server writes its replies before it polls for a second time. */
int dry_run_poll(void) {
    static bool has_polled;
    if (has_polled) {
        node->dry_run.is_complete = consumed == node->dry_run.commands_length;
        end_copy();
    }
    has_polled = true;
    return client_fd;
}

ssize_t dry_run_read(int fd, void *bytes, size_t length) {
    size_t left = node->dry_run.commands_length - consumed;
    if (fd != client_fd || !left) return fail(EAGAIN);
    if (length > left) length = left;
    memcpy(bytes, node->dry_run.commands + consumed, length);
    consumed += length;
    return length;
}

ssize_t dry_run_write(int fd, const void *bytes, size_t length) {
    struct dry_run *run = &node->dry_run;
    if (fd != client_fd) return length;
    if (length > sizeof run->replies - run->replies_length) end_copy();
    memcpy(run->replies + run->replies_length, bytes, length);
    run->replies_length += length;
    return length;
}
