/* Threads, mutexes and condition variables. A task must never block in the kernel on another task,
 * because that task cannot run until the first one gives up its turn. */

#include "preload.h"
#include <limits.h>
#include <stdlib.h>

/* Contention is rare, so all tasks that wait for a mutex wait on this counter and then retry. */
static int mutex_waiters;
/* Its destructor ends the task, whether the thread returns or calls pthread_exit. */
static pthread_key_t exit_key;

static struct start {
    void *(*function)(void *);
    void *argument;
} starts[MAX_TASKS];

static void end_thread(void *round) {
    /* Run last, because other destructors, such as the allocator's, use shared state. */
    if ((intptr_t)round < PTHREAD_DESTRUCTOR_ITERATIONS) {
        pthread_setspecific(exit_key, (char *)round + 1);
        return;
    }
    self->state = self->is_detached ? TASK_FREE : TASK_FINISHED;
    wake(self, INT_MAX);
    self = NULL, has_ended = true;
    return_turn();
}

static void *run_thread(void *task) {
    await_turn(task);
    self = task;
    pthread_setspecific(exit_key, (void *)1);
    struct start start = starts[self - node->tasks];
    return start.function(start.argument);
}

static struct task *task_of(pthread_t thread) {
    if (!self) return NULL;
    for (struct task *task = node->tasks; task < node->tasks + node->task_count; task++) {
        bool is_local = task->state != TASK_FREE && task->process == self->process;
        if (is_local && pthread_equal(task->thread, thread)) return task;
    }
    return NULL;
}

EXPORT int pthread_create(pthread_t *thread, const pthread_attr_t *attributes,
                          void *(*function)(void *), void *argument) {
    if (!self) return REAL(pthread_create)(thread, attributes, function, argument);
    static bool has_key;
    if (!has_key && pthread_key_create(&exit_key, end_thread) != 0) return EAGAIN;
    has_key = true;

    struct task *task = new_task(self->process);
    /* Creating a thread allocates and may therefore yield. The task must not be picked yet. */
    task->is_woken = false, task->deadline = NEVER;
    int detach_state = PTHREAD_CREATE_JOINABLE;
    if (attributes) pthread_attr_getdetachstate(attributes, &detach_state);
    task->is_detached = detach_state == PTHREAD_CREATE_DETACHED;
    starts[task - node->tasks] = (struct start){function, argument};
    int error = REAL(pthread_create)(thread, attributes, run_thread, task);
    if (error == EAGAIN) report_shortage(error);
    if (error) task->state = TASK_FREE;
    else task->thread = *thread, task->is_woken = true;
    return error;
}

EXPORT int pthread_detach(pthread_t thread) {
    struct task *task = task_of(thread);
    if (task && task->state == TASK_FINISHED) task->state = TASK_FREE;
    else if (task) task->is_detached = true;
    return REAL(pthread_detach)(thread);
}

/* Servers cancel threads to stop them before a crash report. The thread is never scheduled again,
 * and its cleanup handlers do not run. Its slot stays taken, as the thread still waits on it. */
static const char cancelled;

EXPORT int pthread_cancel(pthread_t thread) {
    struct task *task = task_of(thread);
    if (!task) return REAL(pthread_cancel)(thread);
    if (task == self || task == node->tasks) unsupported("cancelling the calling or main thread");
    if (task->state == TASK_LIVE) task->state = TASK_FINISHED, task->object = &cancelled;
    wake(task, INT_MAX);
    return 0;
}

EXPORT int pthread_join(pthread_t thread, void **result) {
    struct task *task = task_of(thread);
    if (task && task != self) {
        while (task->state == TASK_LIVE) wait_on(task, NEVER);
        if (task->object == &cancelled) {
            if (result) *result = PTHREAD_CANCELED;
            return 0;
        }
        task->state = TASK_FREE;
    }
    return REAL(pthread_join)(thread, result);
}

EXPORT int pthread_mutex_lock(pthread_mutex_t *mutex) {
    if (!self) return REAL(pthread_mutex_lock)(mutex);
    int error;
    while ((error = pthread_mutex_trylock(mutex)) == EBUSY) {
        mutex_waiters++;
        wait_on(&mutex_waiters, NEVER);
        mutex_waiters--;
    }
    return error;
}

EXPORT int pthread_mutex_unlock(pthread_mutex_t *mutex) {
    if (self && mutex_waiters && !is_forking) wake(&mutex_waiters, INT_MAX);
    return REAL(pthread_mutex_unlock)(mutex);
}

__thread bool is_forking;

void end_fork(bool is_parent) {
    is_forking = false;
    if (is_parent) wake(&mutex_waiters, INT_MAX);
    else mutex_waiters = 0;
}

/* There is no getter for the clock of a condition variable, and glibc's layout varies. glibc never
 * waits on the variable, so its last byte can hold the clock. Zero is CLOCK_REALTIME. */
static char *clock_of(pthread_cond_t *condition) { return (char *)(condition + 1) - 1; }

EXPORT int pthread_cond_init(pthread_cond_t *condition, const pthread_condattr_t *attributes) {
    memset(condition, 0, sizeof *condition);
    if (!self) return REAL(pthread_cond_init)(condition, attributes);
    clockid_t clock = CLOCK_REALTIME;
    if (attributes) pthread_condattr_getclock(attributes, &clock);
    *clock_of(condition) = clock;
    return 0;
}

static int wait_for_condition(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t until) {
    pthread_mutex_unlock(mutex);
    wait_on(condition, until);
    bool timed_out = !self->is_woken && node->now >= until;
    pthread_mutex_lock(mutex);
    return timed_out ? ETIMEDOUT : 0;
}

EXPORT int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex) {
    if (!self) return REAL(pthread_cond_wait)(condition, mutex);
    return wait_for_condition(condition, mutex, NEVER);
}

EXPORT int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                                  const struct timespec *time) {
    if (!self) return REAL(pthread_cond_timedwait)(condition, mutex, time);
    return wait_for_condition(condition, mutex, deadline_at(*clock_of(condition), time));
}

EXPORT int pthread_cond_signal(pthread_cond_t *condition) {
    if (!self) return REAL(pthread_cond_signal)(condition);
    wake(condition, 1);
    return 0;
}

EXPORT int pthread_cond_broadcast(pthread_cond_t *condition) {
    if (!self) return REAL(pthread_cond_broadcast)(condition);
    wake(condition, INT_MAX);
    return 0;
}
