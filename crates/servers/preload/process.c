/* Process IDs, fork, wait, kill and exit. The server only sees virtual IDs, so it cannot signal a
 * process outside its node. */

#include "preload.h"
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>

EXPORT pid_t getpid(void) {
    return self ? node->processes[self->process].pid : syscall(SYS_getpid);
}

EXPORT pid_t getppid(void) {
    if (!self) return syscall(SYS_getppid);
    return self->process == 0 ? 1 : node->processes[0].pid;
}

EXPORT pid_t fork(void) {
    if (!self) return REAL(fork)();
    /* Valkey forks to symbolise a stack trace, and prints a plain one if that fails. */
    if (self->process != 0 && is_tracing_stack) return fail(EAGAIN);
    /* The scheduler can only detect the death of its own children. */
    if (self->process != 0) unsupported("fork in a child process");
    is_forking = true;
    int id = 1;
    while (id < MAX_PROCESSES && node->processes[id].state != PROCESS_FREE) id++;
    if (id == MAX_PROCESSES) unsupported("more than 31 child processes");
    struct task *task = new_task(id);
    /* Fork handlers take locks and may therefore yield. The task must not be picked yet. */
    task->is_woken = false, task->deadline = NEVER;
    struct process *child = &node->processes[id];
    *child = (struct process){PROCESS_LIVE, .pid = ++node->last_pid, .main = task};

    pid_t real_pid = REAL(fork)();
    end_fork(real_pid != 0);
    if (real_pid < 0) report_shortage(errno);
    if (real_pid > 0) {
        child->real_pid = real_pid;
        task->thread = self->thread, task->is_woken = true;
        sockets_inherit(id);
        return child->pid;
    }
    syscall(SYS_close, from_driver);
    syscall(SYS_close, to_driver);
    from_driver = to_driver = -1;
    await_turn(task);
    self = task;
    deliver_signals();
    return 0;
}

/* Checks whether a child has exited, and leaves it for the server to reap. */
bool has_exited(int process, bool blocks) {
    siginfo_t info = {0};
    int options = WEXITED | WNOWAIT | (blocks ? 0 : WNOHANG);
    while (waitid(P_PID, node->processes[process].real_pid, &info, options) < 0) {
        if (errno != EINTR) return true;
    }
    return info.si_pid != 0;
}

EXPORT pid_t wait4(pid_t pid, int *status, int options, struct rusage *usage) {
    if (!self) return REAL(wait4)(pid, status, options, usage);
    if (self->process != 0) return fail(ECHILD);
    for (;;) {
        bool has_child = false;
        for (int id = 1; id < MAX_PROCESSES; id++) {
            struct process *child = &node->processes[id];
            if (child->state == PROCESS_FREE || (pid > 0 && pid != child->pid)) continue;
            has_child = true;
            if (child->state != PROCESS_ZOMBIE) continue;
            child->state = PROCESS_FREE;
            if (usage) memset(usage, 0, sizeof(struct rusage));
            return REAL(wait4)(child->real_pid, status, 0, NULL) < 0 ? -1 : child->pid;
        }
        if (!has_child) return fail(ECHILD);
        if (options & WNOHANG) return 0;
        /* Servers do not retry after EINTR here, so the call behaves as with SA_RESTART. */
        wait_on(IO, NEVER);
    }
}

EXPORT pid_t wait3(int *status, int options, struct rusage *usage) {
    return wait4(-1, status, options, usage);
}

EXPORT pid_t waitpid(pid_t pid, int *status, int options) {
    return wait4(pid, status, options, NULL);
}

EXPORT pid_t wait(int *status) { return wait4(-1, status, 0, NULL); }

EXPORT int kill(pid_t pid, int signal) {
    if (!self) return REAL(kill)(pid, signal);
    if (signal < 0 || signal > 64) return fail(EINVAL);
    for (int id = 0; id < MAX_PROCESSES; id++) {
        struct process *process = &node->processes[id];
        if (process->state == PROCESS_FREE || process->pid != pid) continue;
        if (signal == 0) return 0;
        if (id == self->process) raise_from(pid, signal);
        else process->signals |= 1ULL << (signal - 1);
        return 0;
    }
    return fail(ESRCH);
}

__attribute__((destructor)) static void end_process(void) {
    if (!self || self->process == 0) return;
    node->processes[self->process].state = PROCESS_EXITING;
    self = NULL, has_ended = true;
    return_turn();
}

EXPORT void _exit(int status) {
    write_coverage();
    end_process();
    for (;;) syscall(SYS_exit_group, status);
}
