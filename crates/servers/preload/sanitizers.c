/* Sends the reports of sanitizers to the server's log, which the driver reads after every turn. */

#include "preload.h"
#include <fcntl.h>
#include <stdlib.h>

static void log_standard_error(void) {
    const char *path = getenv("SIM_LOG");
    if (!node || !path) return;
    int fd = open(path, O_WRONLY | O_APPEND);
    if (fd < 0) return;
    dup2(fd, STDERR_FILENO);
    close(fd);
}

void prepare_sanitizers(void) {
    if (dlsym(RTLD_DEFAULT, "__sanitizer_set_report_path")) log_standard_error();
}

/* GCC's UBSan only starts at its first report. It looks for its options in /proc/self/environ, which
 * the server has overwritten with its process title by then. */
EXPORT const char *__ubsan_default_options(void) {
    if (!self) return "";

    /* The runtime may have been loaded with a module. */
    log_standard_error();
    const char *options = getenv("UBSAN_OPTIONS");
    return options ? options : "";
}

bool is_checking_leaks;

/* LeakSanitizer calls this before its check at exit. It then calls sched_yield until its tracer has
 * finished, which must take no virtual time because the number of calls varies. */
EXPORT int __lsan_is_turned_off(void) {
    is_checking_leaks = true;
    return 0;
}
