/* A stand-in for a server. The linker defines `behaviour` as one of the functions below. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <threads.h>
#include <time.h>
#include <unistd.h>

#define CHECK(condition) if (!(condition)) printf("failed: %s\n", #condition), exit(1)

void spin(void) { for (volatile int i = 0;; i = !i) {} }

void spin_on_sockets(void) { for (;;) close(socket(AF_INET, SOCK_STREAM, 0)); }

void poll_clock(void) { for (;;) time(NULL); }

void block(void) {
    sem_t never;
    sem_init(&never, 0, 0);
    sem_wait(&never);
}

void arm_timer(void) { setitimer(ITIMER_REAL, &(struct itimerval){.it_value = {1, 0}}, NULL); }

static volatile int has_read_clock;

static int read_clock(void *unused) { return time(unused), has_read_clock = 1; }

/* libc creates C11 threads internally. */
void start_stray_thread(void) {
    thrd_t thread;
    CHECK(thrd_create(&thread, read_clock, NULL) == thrd_success);
    while (!has_read_clock) {}
    sleep(1);
}

void await_interruption(void) {
    struct epoll_event event;
    CHECK(sleep(5) == 0);
    CHECK(epoll_wait(epoll_create1(0), &event, 1, -1) == -1 && errno == EINTR);
}

void segfault(void) {
    fputs("last words\n", stderr);
    raise(SIGSEGV);
}

void idle_with_child(void) {
    fork();
    for (;;) sleep(1);
}

static int listener;

static void open_port(void) {
    listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    CHECK(bind(listener, (void *)&address, sizeof address) == 0 && listen(listener, 1) == 0);
}

static int accept_client(void) { return accept(listener, NULL, NULL); }

void reply_and_abort(void) {
    CHECK(write(accept_client(), "goodbye", 7) == 7);
    abort();
}

void send_a_lot(void) {
    static char bytes[10 << 20];
    CHECK(write(accept_client(), bytes, sizeof bytes) == sizeof bytes);
}

static void put(const char *name, int flags, const char *text, int syncs) {
    int fd = open(name, O_WRONLY | O_CREAT | flags, 0600);
    CHECK(write(fd, text, 3) == 3 && (!syncs || fsync(fd) == 0) && close(fd) == 0);
}

void write_files(void) {
    put("appended", O_APPEND, "old", 1);
    put("overwritten", 0, "old", 1);
    put("replaced", 0, "old", 1);
    put("appended", O_APPEND, "new", 0);
    put("overwritten", 0, "new", 0);
    put("temporary", 0, "new", 0);
    CHECK(rename("temporary", "replaced") == 0);
    put("unsynced", 0, "new", 0);
    for (;;) sleep(1);
}

void log_real_randomness(void) {
    for (int i = 0; i < 7; i++) sleep(1);
    unsigned long random;
    CHECK(syscall(SYS_getrandom, &random, sizeof random, 0) == sizeof random);
    fprintf(fopen("redis.log", "a"), "%lx\n", random);
}

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t condition = PTHREAD_COND_INITIALIZER;
static int finished;

static void *work(void *result) {
    pthread_mutex_lock(&mutex);
    sleep(100);
    finished++;
    pthread_cond_signal(&condition);
    pthread_mutex_unlock(&mutex);
    return result;
}

static void *set_flag(void *flag) {
    *(volatile int *)flag = 1;
    return NULL;
}

void use_everything(void) {
    time_t begin = time(NULL);
    volatile int flag = 0;
    pthread_t setter;
    pthread_create(&setter, NULL, set_flag, (void *)&flag);
    pthread_detach(setter);
    while (!flag) CHECK(time(NULL) == begin);

    pthread_t threads[3];
    for (int i = 0; i < 3; i++) pthread_create(&threads[i], NULL, work, &threads[i]);
    pthread_mutex_lock(&mutex);
    while (finished < 3) pthread_cond_wait(&condition, &mutex);
    CHECK(pthread_cond_timedwait(&condition, &mutex, &(struct timespec){begin + 400}) == ETIMEDOUT);
    for (int i = 0; i < 3; i++) {
        void *result;
        CHECK(pthread_join(threads[i], &result) == 0 && result == &threads[i]);
    }
    CHECK(time(NULL) == begin + 400);

    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&condition, &attributes);
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += 3;
    CHECK(pthread_cond_timedwait(&condition, &mutex, &until) == ETIMEDOUT);
    CHECK(time(NULL) == begin + 403);

    /* More than a pipe holds, from a child that then dies without returning its turn. */
    static char bytes[300000];
    int ends[2], status;
    CHECK(pipe(ends) == 0);
    pid_t child = fork();
    if (!child) raise(write(ends[1], bytes, sizeof bytes) == sizeof bytes ? SIGKILL : SIGABRT);
    close(ends[1]);
    size_t total = 0;
    for (ssize_t count; (count = read(ends[0], bytes, 1000)) > 0;) total += count;
    CHECK(total == sizeof bytes);
    CHECK(waitpid(child, &status, 0) == child && WTERMSIG(status) == SIGKILL);

    if (!(child = fork())) for (;;) sleep(1);
    sleep(2);
    CHECK(waitpid(-1, &status, WNOHANG) == 0 && kill(child, SIGTERM) == 0);
    CHECK(wait(&status) == child && WTERMSIG(status) == SIGTERM);

    CHECK(syscall(SYS_socket, AF_INET, SOCK_STREAM, 0) == -1);
    unsigned long random;
    CHECK(getrandom(&random, sizeof random, 0) == sizeof random);
    printf("%d %d %lx\n", getpid(), child, random);
}

void print_limits(void) {
    struct rlimit limit;
    CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    printf("%lu %lu\n", limit.rlim_cur, limit.rlim_max);
    CHECK(setrlimit(RLIMIT_NOFILE, &(struct rlimit){10032, 10032}) == 0);
}

void write_to_full_disk(void) { put("/dev/full", 0, "new", 0); }

void log_to_full_disk_in_child(void) {
    if (fork()) for (;;) sleep(1);
    FILE *log = fopen("/dev/full", "a");
    fputs("line\n", log);
    fclose(log);
}

void write_large_file(void) {
    static char bytes[4 << 20];
    CHECK(write(open("large", O_WRONLY | O_CREAT, 0600), bytes, sizeof bytes) == sizeof bytes);
}

void open_many_sockets(void) {
    for (int i = 0; i < 100; i++) CHECK(socket(AF_INET, SOCK_STREAM, 0) >= 0);
}

void receive_sigkill(void) { raise(SIGKILL); }

void log_hardware_clock(void) {
    fputs("1:M 27 May 2021 05:17:36.206 * monotonic clock: X86 TSC\n", fopen("redis.log", "a"));
}

const char *name_hardware_clock(void) { return "ARM CNTVCT"; }

const char *version_6_2(void) { return "6.2.6"; }

__attribute__((weak)) const char *version(void) { return "7.0.0"; }

void behaviour(void);

int main(int argc, char **argv) {
    if (argc > 1 && strcmp(argv[1], "--version") == 0) printf("Redis server v=%s\n", version());
    else if (getenv("NO_PORT")) behaviour();
    else open_port(), behaviour();
    return 0;
}
