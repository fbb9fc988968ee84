/* Replaces the inputs that differ between runs or machines: random bytes, /proc, /sys and the name
 * of the working directory. */

#include "preload.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* A path to the working directory that is the same in every run. */
static const char working_directory[] = "/proc/self/cwd";

/* SplitMix64, seeded by the driver. */
static ssize_t fill_random(void *unused, char *bytes, size_t length) {
    (void)unused;
    for (size_t done = 0; done < length; done += 8) {
        uint64_t bits = node->random += 0x9e3779b97f4a7c15;
        bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
        bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
        bits ^= bits >> 31;
        memcpy(bytes + done, &bits, length - done < 8 ? length - done : 8);
    }
    return length;
}

EXPORT ssize_t getrandom(void *bytes, size_t length, unsigned flags) {
    return self ? fill_random(NULL, bytes, length) : syscall(SYS_getrandom, bytes, length, flags);
}

EXPORT int getentropy(void *bytes, size_t length) {
    return getrandom(bytes, length, 0) < 0 ? -1 : 0;
}

static bool is_random(const char *path) {
    return self && (strcmp(path, "/dev/urandom") == 0 || strcmp(path, "/dev/random") == 0);
}

/* Servers work without these files. Hiding /proc/cpuinfo also makes them use clock_gettime instead
 * of the CPU's time stamp counter. Sets errno if the path is hidden. */
static bool is_hidden(const char *path) {
    if (!self || strncmp(path, working_directory, sizeof working_directory - 1) == 0) return false;
    /* Sanitizers read the symbols for their stack traces from this file. */
    if (strcmp(path, "/proc/self/exe") == 0) return false;
    bool hidden = strncmp(path, "/proc/", 6) == 0 || strncmp(path, "/sys/", 5) == 0;
    if (hidden) errno = ENOENT;
    return hidden;
}

EXPORT FILE *fopen(const char *path, const char *mode) {
    if (is_random(path)) return fopencookie(NULL, "r", (cookie_io_functions_t){.read = fill_random});
    FILE *file = is_hidden(path) ? NULL : REAL(fopen64)(path, mode);
    if (!file) check_shortage();
    return file;
}

EXPORT FILE *fopen64(const char *path, const char *mode) __attribute__((alias("fopen")));

EXPORT int open(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    /* O_TMPFILE also takes a mode. It is a writable directory, and old headers do not name it. */
    bool has_mode = flags & O_CREAT || (flags & O_DIRECTORY && flags & O_ACCMODE);
    mode_t mode = has_mode ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    if (is_random(path)) unsupported("opening a random device without fopen");
    if (is_hidden(path)) return open_thread_file(path);
    return checked(openat64(AT_FDCWD, path, flags, mode));
}

EXPORT int open64(const char *path, int flags, ...) __attribute__((alias("open")));

EXPORT DIR *opendir(const char *path) { return is_hidden(path) ? NULL : REAL(opendir)(path); }

/* Valkey loads modules with RTLD_DEEPBIND, which would let them bypass this library. This must be a
 * tail call, because libc searches the library path of the caller. */
EXPORT void *dlopen(const char *path, int flags) {
    return REAL(dlopen)(path, flags & ~RTLD_DEEPBIND);
}

/* The real name is random, and appears in replies such as INFO. */
EXPORT char *getcwd(char *buffer, size_t size) {
    if (!self) return REAL(getcwd)(buffer, size);
    if (!buffer) return strdup(working_directory);
    if (size >= sizeof working_directory) return strcpy(buffer, working_directory);
    errno = ERANGE;
    return NULL;
}
