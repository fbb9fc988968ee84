/* Behaviours for mock.c that are compiled with a sanitizer or with gcov. */
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

extern char **environ;

void use_after_free(void) {
    char *volatile bytes = malloc(8);
    volatile size_t length = 8;
    free(bytes);
    memset(bytes, 0, length);
}

/* Servers move their environment, and overwrite the original with the process title. */
static void set_title(void) {
    for (char **variable = environ; *variable; variable++) {
        char *original = *variable;
        *variable = strdup(original);
        memset(original, 0, strlen(original));
    }
}

void overflow(void) {
    set_title();
    volatile int number = INT_MAX;
    number++;
    for (;;) sleep(1);
}

static void count(void) {}

void count_and_idle(void) {
    count();
    for (;;) sleep(100);
}

void count_and_abort(void) {
    count();
    abort();
}

void count_and_end_crash_report(void) {
    count();
    sigaction(SIGSEGV, &(struct sigaction){.sa_handler = SIG_DFL}, NULL);
    kill(getpid(), SIGSEGV);
}

void count_in_child(void) {
    if (fork()) for (;;) sleep(100);
    count();
    _exit(0);
}
