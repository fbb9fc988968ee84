/* Keeps the machine's resources out of a run. The server sees fixed limits. If a real resource runs
 * out, the run ends before the server can react, because that reaction would look like a bug. */

#include "preload.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/stat.h>

#define THREAD_STACK_SIZE (8 << 20)

static struct rlimit file_limit = {1 << 20, 1 << 20};

void prepare_resources(void) {
    /* A write beyond `ulimit -f` then fails with EFBIG. */
    signal(SIGXFSZ, SIG_IGN);

    /* The default follows `ulimit -s`, and moves every later mapping. */
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, THREAD_STACK_SIZE);
    pthread_setattr_default_np(&attributes);
}

EXPORT int getrlimit(__rlimit_resource_t resource, struct rlimit *limit) {
    if (!self || resource != RLIMIT_NOFILE) return prlimit(0, resource, NULL, limit);
    *limit = file_limit;
    return 0;
}

EXPORT int setrlimit(__rlimit_resource_t resource, const struct rlimit *limit) {
    if (!self || resource != RLIMIT_NOFILE) return prlimit(0, resource, limit, NULL);
    if (limit->rlim_cur > limit->rlim_max) return fail(EINVAL);
    if (limit->rlim_max > file_limit.rlim_max) return fail(EPERM);
    file_limit = *limit;
    return 0;
}

EXPORT int getrlimit64(__rlimit_resource_t resource, struct rlimit64 *limit) {
    return getrlimit(resource, (struct rlimit *)limit);
}

EXPORT int setrlimit64(__rlimit_resource_t resource, const struct rlimit64 *limit) {
    return setrlimit(resource, (const struct rlimit *)limit);
}

void report_shortage(int error) {
    emit(SHORTAGE, 0, error, 0);
    if (self->process == 0) flush_output();
    for (;;) wait_on(NULL, NEVER);
}

/* Ends the run if the call that has just failed lacked a resource. */
void check_shortage(void) {
    if (!self) return;
    bool lacks_space = errno == ENOSPC || errno == EDQUOT || errno == EFBIG;
    bool lacks_descriptors = errno == EMFILE || errno == ENFILE;
    if (lacks_space || lacks_descriptors || errno == ENOMEM) report_shortage(errno);
}

/* Passes on the result of a call that returns a negative number if it fails. */
long checked(long result) {
    if (result < 0) check_shortage();
    return result;
}

/* stdio does not go through the replacement for `write`. */
EXPORT size_t fwrite(const void *items, size_t size, size_t count, FILE *file) {
    size_t written = REAL(fwrite)(items, size, count, file);
    if (size && written < count) check_shortage();
    return written;
}

EXPORT int fflush(FILE *file) { return checked(REAL(fflush)(file)); }

EXPORT int fclose(FILE *file) { return checked(REAL(fclose)(file)); }

EXPORT int mkdir(const char *path, mode_t mode) { return checked(mkdirat(AT_FDCWD, path, mode)); }

EXPORT int rename(const char *from, const char *to) { return checked(REAL(rename)(from, to)); }

EXPORT int pipe2(int ends[2], int flags) { return checked(syscall(SYS_pipe2, ends, flags)); }

EXPORT int pipe(int ends[2]) { return pipe2(ends, 0); }

EXPORT int epoll_create(int size) { return checked(REAL(epoll_create)(size)); }
