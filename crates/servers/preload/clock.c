/* Clocks and sleeps. Computation takes no virtual time, except that reading a clock takes one
 * microsecond. Without that cost, a loop with a time limit would never end. */

#include "preload.h"
#include <sched.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <time.h>

#define MILLION 1000000
/* The monotonic clock at the start of the run. Servers use zero to mean "never". */
#define UPTIME (1000LL * MILLION)
/* The clock cannot stop for an observer, but it advances this many times more slowly. */
#define OBSERVED_SPEEDUP 64

/* Preempts a task that stays busy. The rest of the cluster must catch up, and the task may be
 * polling the clock until another thread has done something. */
void tick(void) {
    if (is_dry_run) return;
    if (is_forking || (node->is_observed && ++node->observed_ticks % OBSERVED_SPEEDUP)) return;
    if (++node->now >= node->turn_ends) yield();
}

/* Sends the name of the server's monotonic clock, which it does not log at `loglevel warning`. */
void report_clock(void) {
    const char *(*describe)(void) = dlsym(RTLD_DEFAULT, "monotonicInfoString");
    if (!describe) return;
    const char *name = describe();
    emit_bytes(CLOCK_NAME, 0, name, strnlen(name, WINDOW));
}

static int64_t offset_of(clockid_t clock) {
    bool is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_TAI;
    return is_wall ? node->wall_offset : UPTIME;
}

static uint64_t read_clock(clockid_t clock) {
    /* jemalloc reads the coarse clock at intervals that depend on addresses, and holds locks. */
    if (clock != CLOCK_MONOTONIC_COARSE) tick();
    return node->now + offset_of(clock);
}

static int64_t micros(const struct timespec *time) {
    if (time->tv_sec > INT64_MAX / MILLION / 2) return INT64_MAX / 2;
    return time->tv_sec * MILLION + (time->tv_nsec + 999) / 1000;
}

/* Converts a reading of a clock to virtual time. A later clock jump does not move the result. */
uint64_t deadline_at(clockid_t clock, const struct timespec *time) {
    int64_t deadline = micros(time) - offset_of(clock);
    return deadline < 0 ? 0 : deadline;
}

/* Returns true if the caller must use the real clock. In a server, that reveals a thread that was
 * created without the replacement for pthread_create, and so runs outside the node's turns. */
static bool is_unscheduled(void) {
    if (is_dry_run) return false;
    if (!self && node && !has_ended) node->has_stray_thread = true;
    return !self;
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *time) {
    if (is_unscheduled()) return syscall(SYS_clock_gettime, clock, time);
    uint64_t now = read_clock(clock);
    *time = (struct timespec){now / MILLION, now % MILLION * 1000};
    return 0;
}

/* The type of the second parameter depends on the version of glibc's headers. */
EXPORT int replace_gettimeofday(struct timeval *time, void *zone) __asm__("gettimeofday");

int replace_gettimeofday(struct timeval *time, void *zone) {
    if (is_unscheduled()) return syscall(SYS_gettimeofday, time, zone);
    uint64_t now = read_clock(CLOCK_REALTIME);
    *time = (struct timeval){now / MILLION, now % MILLION};
    if (zone) memset(zone, 0, sizeof(struct timezone));
    return 0;
}

EXPORT time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}

EXPORT clock_t clock(void) { return self ? (clock_t)read_clock(CLOCK_MONOTONIC) : REAL(clock)(); }

EXPORT int getrusage(__rusage_who_t who, struct rusage *usage) {
    if (!self) return REAL(getrusage)(who, usage);
    memset(usage, 0, sizeof *usage);
    return 0;
}

/* Servers disarm the timer at startup, and only arm it for `watchdog-period`. */
EXPORT int setitimer(__itimer_which_t which, const struct itimerval *new, struct itimerval *old) {
    if (self && timerisset(&new->it_value)) unsupported("setitimer");
    return REAL(setitimer)(which, new, old);
}

EXPORT int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time,
                           struct timespec *left) {
    if (!self) return REAL(clock_nanosleep)(clock, flags, time, left);
    tick();
    bool is_absolute = flags & TIMER_ABSTIME;
    uint64_t deadline = is_absolute ? deadline_at(clock, time) : node->now + micros(time);
    if (wait_on(NULL, deadline) || node->now >= deadline) return 0;
    uint64_t rest = deadline - node->now;
    if (left && !is_absolute) *left = (struct timespec){rest / MILLION, rest % MILLION * 1000};
    return EINTR;
}

EXPORT int nanosleep(const struct timespec *time, struct timespec *left) {
    int error = clock_nanosleep(CLOCK_MONOTONIC, 0, time, left);
    return error ? fail(error) : 0;
}

EXPORT int usleep(useconds_t time) {
    return nanosleep(&(struct timespec){time / MILLION, time % MILLION * 1000}, NULL);
}

EXPORT unsigned sleep(unsigned seconds) {
    struct timespec left = {0, 0};
    return nanosleep(&(struct timespec){seconds, 0}, &left) ? left.tv_sec : 0;
}

EXPORT int sched_yield(void) {
    if (!self || is_checking_leaks) return syscall(SYS_sched_yield);
    tick();
    yield();
    return 0;
}
