/* The library that sim preloads into a real server. See docs/internals/virtual-time.md.
 *
 * A node is a server process with its threads and forked children. Each thread is a task, and only
 * one task runs at a time, so the state below needs no locks. It lives in a shared mapping, which
 * forked children inherit. */

#pragma once
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <unistd.h>

/* Marks a replacement for a libc function. All other symbols are hidden. */
#define EXPORT __attribute__((visibility("default")))

/* Evaluates to libc's version of a function. The lookup is lazy, because the constructors of other
 * libraries can call a replacement before this library is initialised. */
#define REAL(name)                                \
    ({                                            \
        static __typeof__(name) *real;            \
        if (!real) real = dlsym(RTLD_NEXT, #name); \
        real;                                     \
    })

_Static_assert(sizeof(void *) == 8, "only 64-bit targets are supported");

#define NEVER UINT64_MAX
#define MAX_TASKS 256
#define MAX_PROCESSES 32
#define MAX_FDS 16384
/* The next three limits and the records must match src/real/lockstep/protocol.rs. */
#define MAX_SOCKETS 4096
#define WINDOW 65536
#define DRY_RUN_BYTES 512
#define OUTPUT_SIZE (4 * WINDOW)
/* The number of bytes that a socket can send before its peer reads any, like Linux's tcp_wmem. */
#define SEND_BUFFER (4 << 20)
/* How far a node's clock may run ahead of the driver's, in microseconds. */
#define MAX_DRIFT 1000

enum record_kind {
    /* From the node to the driver. */
    HELLO = 1, WAIT, LISTEN, CONNECT, SEND, CONSUMED, SHUTDOWN, CLOSE, UNSUPPORTED,
    NO_DELAY, KEEPALIVE, SYNC, EVENT_LOOP, DRY_REPLIES, SHORTAGE, CLOCK_NAME, CORRUPTED,
    /* From the driver to the node. */
    START = 32, RESUME, SIGNAL, ACCEPTED, CONNECTED, DATA, ENDED, DRAINED, SYNC_TIME, DEBUGGER,
    DRY_RUN, QUIT,
};

/* SEND, UNSUPPORTED, DRY_REPLIES, CLOCK_NAME, DATA and DRY_RUN are followed by `a` bytes. */
struct record {
    uint32_t kind, socket;
    uint64_t a, b;
};

struct task {
    int turn; /* A futex that is set when the task may run. */
    enum { TASK_FREE, TASK_LIVE, TASK_FINISHED } state;
    int process;
    pthread_t thread;
    bool is_detached, is_woken;
    const void *object;
    uint64_t deadline;
};

struct process {
    enum { PROCESS_FREE, PROCESS_LIVE, PROCESS_EXITING, PROCESS_ZOMBIE } state;
    pid_t pid, real_pid;
    struct task *main;
    uint64_t signals; /* Bit n - 1 is set while signal n is pending. */
};

struct socket {
    enum { UNUSED, FRESH, LISTENING, CONNECTING, QUEUED, OPEN, FINISHED } state;
    uint32_t holders; /* One bit for each process that has a descriptor for this socket. */
    int error;
    uint64_t local, peer; /* An IPv4 address shifted left by 16 bits, plus the port. */
    uint32_t listener;    /* For a QUEUED socket, the listener and the position in its queue. */
    uint64_t position;
    uint64_t ready_rank; /* The position in epoll's ready list, or 0. */
    bool ended_in_queue;
    uint32_t backlog; /* For a listener, the number of QUEUED sockets. */
    uint64_t read_timeout, write_timeout;
    bool has_no_delay;
    uint32_t keepalive_idle, keepalive_interval;
    uint32_t in_flight;     /* The number of sent bytes that the peer has not read. */
    uint32_t start, length; /* The unread part of the receive buffer. */
};

struct dry_run {
    size_t commands_length, replies_length;
    bool is_complete;
    char commands[DRY_RUN_BYTES], replies[WINDOW];
};

struct node {
    /* Times are microseconds since the start of the run. */
    uint64_t now, turn_ends, sync_time;
    /* Set while the node executes an observer's commands, which should take no time. */
    bool is_observed;
    uint32_t observed_ticks;
    bool has_stray_thread;
    uint32_t resumptions; /* The number of times that the node has continued after a pause. */
    int64_t wall_offset;
    uint64_t random, accepted, last_ready_rank;
    uint32_t ip;
    pid_t last_pid;
    int task_count;
    struct task tasks[MAX_TASKS];
    struct process processes[MAX_PROCESSES]; /* The server itself is process 0. */
    struct socket sockets[MAX_SOCKETS];
    char buffers[MAX_SOCKETS][WINDOW];
    struct dry_run dry_run;
};

/* The records that have not been sent yet. They are in a mapped file, so that the driver can still
 * read them if the server dies in the middle of a turn. */
struct output {
    uint64_t length;
    char bytes[OUTPUT_SIZE];
};

extern struct node *node;
extern struct output *output;
/* The calling task. It is null in wrapper scripts and before initialisation, and every replacement
 * then falls through to libc. */
extern __thread struct task *self __attribute__((tls_model("initial-exec")));
/* Set once the calling thread's task has ended. It then only runs exit handlers. */
extern __thread bool has_ended __attribute__((tls_model("initial-exec")));

static inline int fail(int error) {
    errno = error;
    return -1;
}

/* channel.c */
extern int from_driver, to_driver;
void emit(enum record_kind kind, uint32_t socket, uint64_t a, uint64_t b);
void emit_bytes(enum record_kind kind, uint32_t socket, const void *bytes, size_t length);
void flush_output(void);
void exchange(uint64_t deadline);
_Noreturn void unsupported(const char *what);

/* tasks.c */
/* The object that tasks wait on for any descriptor or child process to change state. */
#define IO ((const void *)node)
struct task *new_task(int process);
void await_turn(struct task *task);
void return_turn(void);
bool wait_on(const void *object, uint64_t deadline);
void yield(void);
void wake(const void *object, int count);
void wake_io(void);
bool deliver_signals(void);
void raise_from(pid_t sender, int signal);

/* clock.c */
void tick(void);
void report_clock(void);
uint64_t deadline_at(clockid_t clock, const struct timespec *time);

/* threads.c */
/* Set during fork. Fork handlers run in the child before it has waited for its turn, so they must
 * not change the node's state. */
extern __thread bool is_forking __attribute__((tls_model("initial-exec")));
void end_fork(bool is_parent);

/* process.c */
bool has_exited(int process, bool blocks);

/* sockets.c */
struct socket *socket_of(int fd);
int descriptor_of(const struct socket *socket);
uint32_t id_of(const struct socket *socket);
int take_error(struct socket *socket);
short socket_events(const struct socket *socket);
ssize_t socket_read(int fd, void *bytes, size_t length, int flags);
ssize_t socket_write(int fd, const void *bytes, size_t length, int flags);
void socket_forget(int fd);
void socket_event(const struct record *record);
void sockets_inherit(int process);
void sockets_release(int process);

/* coverage.c */
bool prepare_coverage(void);
void write_coverage(void);

/* sanitizers.c */
extern bool is_checking_leaks;
void prepare_sanitizers(void);

/* stack_trace.c */
/* Set once the calling thread has listed the threads for a crash report. */
extern __thread bool is_tracing_stack __attribute__((tls_model("initial-exec")));
int open_thread_file(const char *path);
pid_t real_thread_id(void);

/* resources.c */
void prepare_resources(void);
_Noreturn void report_shortage(int error);
void check_shortage(void);
long checked(long result);

/* dry_run.c */
/* Set in the copy of the server that executes a dry run. */
extern bool is_dry_run;
void dry_run(uint32_t socket);
int dry_run_poll(void);
ssize_t dry_run_read(int fd, void *bytes, size_t length);
ssize_t dry_run_write(int fd, const void *bytes, size_t length);

/* poll.c */
/* The main thread's calls to epoll_wait. */
extern struct event_loop {
    bool is_waiting;
    uint64_t polls;
} event_loop;
bool is_blocking(int fd);
bool wait_for_fd(int fd, short events, uint64_t deadline);
void epoll_forget(int fd);
void mark_ready(struct socket *socket);
