/* The scheduler for the tasks of one node. It runs on the server's main thread whenever that thread
 * waits, so a node whose other threads are idle never switches between threads. */

#include "preload.h"
#include <limits.h>
#include <linux/futex.h>
#include <signal.h>

#define SCHEDULER (&node->tasks[0])

struct task *new_task(int process) {
    int id = 0;
    while (id < MAX_TASKS && node->tasks[id].state != TASK_FREE) id++;
    if (id == MAX_TASKS) unsupported("more than 256 threads");
    if (id == node->task_count) node->task_count++;
    node->tasks[id] = (struct task){.state = TASK_LIVE, .process = process, .is_woken = true};
    return &node->tasks[id];
}

static void give_turn(struct task *task) {
    __atomic_store_n(&task->turn, 1, __ATOMIC_RELEASE);
    syscall(SYS_futex, &task->turn, FUTEX_WAKE, 1, NULL, NULL, 0);
}

static bool take_turn(struct task *task, const struct timespec *timeout) {
    syscall(SYS_futex, &task->turn, FUTEX_WAIT, 0, timeout, NULL, 0);
    return __atomic_exchange_n(&task->turn, 0, __ATOMIC_ACQUIRE);
}

void await_turn(struct task *task) {
    while (!take_turn(task, NULL)) {}
}

void return_turn(void) { give_turn(SCHEDULER); }

static uint64_t pending_signals(const struct task *task) {
    const struct process *process = &node->processes[task->process];
    return process->main == task ? process->signals : 0;
}

/* Picks in round-robin order, so that a task that only yields cannot starve the others. */
static struct task *next_runnable(void) {
    static int last;
    for (int step = 1; step <= node->task_count; step++) {
        int id = (last + step) % node->task_count;
        struct task *task = &node->tasks[id];
        if (task->state != TASK_LIVE) continue;
        if (task->is_woken || task->deadline <= node->now || pending_signals(task)) {
            last = id;
            return task;
        }
    }
    return NULL;
}

static uint64_t earliest_deadline(void) {
    uint64_t earliest = NEVER;
    for (struct task *task = node->tasks; task < node->tasks + node->task_count; task++) {
        if (task->state == TASK_LIVE && task->deadline < earliest) earliest = task->deadline;
    }
    return earliest;
}

static void run(struct task *task) {
    int process = task->process;
    give_turn(task);
    if (process == 0) {
        await_turn(SCHEDULER);
        return;
    }
    /* A child that dies from a signal cannot return its turn. */
    bool is_dead = false;
    while (!is_dead && !take_turn(SCHEDULER, &(struct timespec){.tv_nsec = 5000000})) {
        is_dead = has_exited(process, false);
    }
    if (output->length > OUTPUT_SIZE / 2) flush_output();
    if (!is_dead && node->processes[process].state != PROCESS_EXITING) return;

    /* Wait until the kernel has closed the child's pipes, so that every run sees the same state. */
    has_exited(process, true);
    SCHEDULER->turn = 0; /* The child may have returned its turn just after the last timeout. */
    node->processes[process].state = PROCESS_ZOMBIE;
    for (task = node->tasks; task < node->tasks + node->task_count; task++) {
        if (task->process == process) task->state = TASK_FREE;
    }
    sockets_release(process);
    wake_io();
}

static void schedule(void) {
    while (!is_dry_run) {
        if (node->now >= node->turn_ends) {
            exchange(node->now);
            continue;
        }
        struct task *task = next_runnable();
        if (task == SCHEDULER) return;
        if (task) run(task);
        else exchange(earliest_deadline());
    }
}

__attribute__((noinline)) static void queue_signal(pid_t sender, int signal) {
    siginfo_t info = {.si_signo = signal, .si_code = SI_USER};
    info.si_pid = sender;
    syscall(SYS_rt_tgsigqueueinfo, syscall(SYS_getpid), real_thread_id(), signal, &info);
}

/* Like raise, but keeps the real process ID out of crash reports, which print the sender and the
 * registers. The signal is therefore delivered by a later system call. */
void raise_from(pid_t sender, int signal) {
    uint64_t blocked = 1ULL << (signal - 1), previous;
    syscall(SYS_rt_sigprocmask, SIG_BLOCK, &blocked, &previous, sizeof blocked);
    queue_signal(sender, signal);
    syscall(SYS_rt_sigprocmask, SIG_SETMASK, &previous, NULL, sizeof blocked, 0L, 0L);
}

/* Runs the handlers of pending signals on the calling thread. Returns true if there were any. */
bool deliver_signals(void) {
    uint64_t signals = pending_signals(self);
    if (!signals) return false;
    node->processes[self->process].signals = 0;
    for (; signals; signals &= signals - 1) raise_from(getppid(), __builtin_ctzll(signals) + 1);
    return true;
}

/* Blocks until `object` is woken or the deadline passes. Returns false if a signal arrived. */
bool wait_on(const void *object, uint64_t deadline) {
    int saved = errno;
    self->object = object, self->deadline = deadline, self->is_woken = false;
    if (self == SCHEDULER) {
        schedule();
        if (is_dry_run) return true;
        event_loop.is_waiting = false;
    } else {
        return_turn();
        await_turn(self);
    }
    self->object = NULL;
    bool is_interrupted = deliver_signals();
    errno = saved;
    return !is_interrupted;
}

void yield(void) { wait_on(NULL, node->now); }

/* Wakes up to `count` tasks. Any object other than IO is an address in the calling process. */
void wake(const void *object, int count) {
    for (struct task *task = node->tasks; count && task < node->tasks + node->task_count; task++) {
        if (task->state != TASK_LIVE || task->object != object || task->is_woken) continue;
        if (object != IO && task->process != self->process) continue;
        task->is_woken = true;
        count--;
    }
}

void wake_io(void) { wake(IO, INT_MAX); }
